// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
)

// areDisjoint reports whether no node can match both selectors, whatever labels it gets.
func areDisjoint(a, b labels.Selector) bool {
	first, _ := a.Requirements()
	second, _ := b.Requirements()
	byKey := map[string][]labels.Requirement{}
	for _, r := range slices.Concat(first, second) {
		byKey[r.Key()] = append(byKey[r.Key()], r)
	}
	for key, requirements := range byKey {
		// A label is missing, has a value that no requirement can name, or has one of the named values.
		cases := []labels.Set{{}, {key: "?"}}
		for _, r := range requirements {
			for _, value := range r.ValuesUnsorted() {
				cases = append(cases, labels.Set{key: value})
			}
		}
		both := labels.NewSelector().Add(requirements...)
		if !slices.ContainsFunc(cases, func(node labels.Set) bool { return both.Matches(node) }) {
			return true
		}
	}
	return false
}

// subtract returns disjoint selectors that together match the nodes that a matches and b does not.
func subtract(a, b labels.Selector) (rest []labels.Selector) {
	if areDisjoint(a, b) {
		return []labels.Selector{a}
	}
	requirements, _ := b.Requirements()
	for _, r := range requirements {
		if opposite := negate(r); !areDisjoint(a, labels.NewSelector().Add(opposite)) {
			rest, a = append(rest, a.Add(opposite)), a.Add(r)
		}
	}
	return rest
}

// implies reports whether b matches every node that a matches.
func implies(a, b labels.Selector) bool { return len(subtract(a, b)) == 0 }

// negate needs a requirement that [labelSelectorOf] accepts.
func negate(r labels.Requirement) labels.Requirement {
	opposites := map[metav1.LabelSelectorOperator]selection.Operator{
		metav1.LabelSelectorOpIn: selection.NotIn, metav1.LabelSelectorOpNotIn: selection.In,
		metav1.LabelSelectorOpExists: selection.DoesNotExist, metav1.LabelSelectorOpDoesNotExist: selection.Exists,
	}
	opposite, _ := labels.NewRequirement(r.Key(), opposites[operatorOf(r)], r.Values().List()) // r is valid.
	return *opposite
}

func operatorOf(r labels.Requirement) metav1.LabelSelectorOperator {
	return map[selection.Operator]metav1.LabelSelectorOperator{
		selection.Equals: metav1.LabelSelectorOpIn, selection.DoubleEquals: metav1.LabelSelectorOpIn,
		selection.In: metav1.LabelSelectorOpIn, selection.NotEquals: metav1.LabelSelectorOpNotIn,
		selection.NotIn: metav1.LabelSelectorOpNotIn, selection.Exists: metav1.LabelSelectorOpExists,
		selection.DoesNotExist: metav1.LabelSelectorOpDoesNotExist,
	}[r.Operator()]
}

// labelSelectorOf returns a selector in the form of a ClusterConfig.
func labelSelectorOf(from labels.Selector) (to metav1.LabelSelector, _ error) {
	requirements, _ := from.Requirements()
	for _, r := range requirements {
		if operatorOf(r) == "" {
			return to, fmt.Errorf("--selector: a ClusterConfig cannot compare numbers, as in %s", &r)
		}
		to.MatchExpressions = append(to.MatchExpressions,
			metav1.LabelSelectorRequirement{Key: r.Key(), Operator: operatorOf(r), Values: r.Values().List()})
	}
	return to, nil
}

// nameOfNodes names a ClusterConfig or a node group. The name depends only on the selector, because networks share it.
func nameOfNodes(selector labels.Selector) string {
	if selector.Empty() {
		return "all-nodes"
	}
	return "nodes-" + shortHash(selector.String())
}
