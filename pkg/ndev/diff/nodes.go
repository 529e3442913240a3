// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diff

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/cilium/networkdriver/pkg/clusterdevices/forecast"
	"github.com/cilium/networkdriver/pkg/ndev/networkreport"
	"github.com/cilium/networkdriver/pkg/ndev/provision"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// compareNodes finds the nodes that would not serve. A plan can give some of them up, but not all. mayBeOnVF is the
// result of [facts.mayBeOnVF].
func (n *Network) compareNodes(r provision.Review, before, after []networkreport.Node, mayBeOnVF bool) {
	was, is := byName(before), byName(after)
	anyServes := slices.ContainsFunc(after, func(node networkreport.Node) bool { return node.Trouble.Cause == "" })
	anyUndecided := slices.ContainsFunc(r.Nodes, func(name string) bool {
		_, isJudged := is[name]
		return !isJudged
	})
	for _, node := range before {
		_, stays := is[node.Name]
		if !stays && node.Trouble.Cause == "" && !slices.Contains(r.Nodes, node.Name) {
			n.add(Effect{Verdict: Harmful, Acceptable: anyServes,
				What:  "the node would stop serving: the network no longer selects it or its devices",
				Nodes: []string{node.Name}})
		}
	}
	for _, node := range after {
		old, isKnown := was[node.Name]
		e := Effect{Verdict: Safe, Nodes: []string{node.Name}}
		switch cause := node.Trouble.Cause; {
		case cause == "" && node.Warning != old.Warning && node.Warning != "":
			e.What = node.Warning
		case cause == "":
			continue
		case isKnown && old.Trouble.Cause == "":
			e.Verdict = Harmful
			e.Acceptable = anyServes
			e.What = "the node would stop serving: " + node.Trouble.String()
		case isKnown: // Its present trouble can hide another.
			e.Verdict = Unknown
			e.Acceptable = anyServes || anyUndecided
			e.What = "the node does not serve now either: " + cause
		case !anyServes && anyUndecided:
			e.Verdict = Unknown
			e.Acceptable = true
			e.What = "the node would not serve the network, and no other is known to: " + cause
		case !anyServes && mayBeOnVF:
			e.Verdict = Harmful
			e.Acceptable = true
			e.What = "no node would serve the network, unless its parent is a VF: " + node.Trouble.String()
		case !anyServes:
			e.Verdict = Harmful
			e.What = "no node would serve the network: " + node.Trouble.String()
		default:
			e.What = "the node would not serve the network: " + cause
		}
		n.add(e)
	}
	if len(after)+len(r.Nodes) == 0 {
		n.add(Effect{Verdict: Unknown, Acceptable: true,
			What: "no present node has the network's pools, or matches its nodeSelector"})
	}
}

// mayBeOnVF reports whether the network's parent may be a VF that one of its nodes does not list.
func (f *facts) mayBeOnVF(r provision.Review) bool {
	return slices.ContainsFunc(r.Nodes, func(node string) bool {
		return f.nodes[node].MayBeOnVF.Has(r.After.Spec.Wish().Key)
	})
}

func byName(nodes []networkreport.Node) map[string]networkreport.Node {
	all := make(map[string]networkreport.Node, len(nodes))
	for _, node := range nodes {
		all[node.Name] = node
	}
	return all
}

// addUndecidedNodes names the selected nodes whose reports do not show whether they would have the network's device.
func (f *facts) addUndecidedNodes(n *Network, r provision.Review, judged []networkreport.Node) {
	is := byName(judged)
	wish := r.After.Spec.Wish()
	for _, node := range r.Nodes {
		if _, isJudged := is[node]; !isJudged {
			why := cmp.Or(f.nodes[node].Undecided[wish.Key], "it has no NodeConfig")
			n.add(Effect{Verdict: Unknown, Acceptable: true, Nodes: []string{node},
				What: "only the node can tell whether it has the device, because " + why})
		}
	}
}

// addDrains names the pods for which a change of the network's PF would wait.
func (f *facts) addDrains(n *Network, r provision.Review) {
	wish := r.After.Spec.Wish()
	nodes := map[forecast.Reset][]string{}
	for _, node := range r.Nodes {
		if reset, found := f.nodes[node].Resets[wish.Key]; found {
			nodes[reset] = append(nodes[reset], node)
		}
	}
	byFirstNode := func(a, b forecast.Reset) int { return cmp.Compare(nodes[a][0], nodes[b][0]) }
	for _, reset := range slices.SortedFunc(maps.Keys(nodes), byFirstNode) {
		change := "its new VFs"
		if reset.RaisesMTU {
			change = fmt.Sprint("the MTU ", wish.SRIOV.MTU)
		}
		switch pods, err := f.podsOnPF(reset.PF, nodes[reset]); {
		case err != nil:
			n.addUnread("the pods on " + reset.PF + ": " + err.Error())
		case len(pods) > 0:
			n.add(Effect{Verdict: Harmful, Acceptable: true, What: problem.Sprintf(
				"%s gets %s only after these pods have stopped: %s", reset.PF, change, advice.Some(pods)).
				Fix("drain their nodes after the change")})
		}
	}
}
