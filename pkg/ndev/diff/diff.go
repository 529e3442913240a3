// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package diff says what applying networks would do. Package provision makes the dry run and finds conflicts, package
// forecast predicts the NodeConfigs, and package networkreport judges the nodes and the pods by the old and by the new
// spec.
package diff

import (
	"context"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/ndev/provision"
)

// Verdict says what a change means. The values appear in JSON output.
type Verdict string

const (
	// Unchanged means that the spec stays as it is.
	Unchanged Verdict = "Unchanged"
	// Safe means that no node stops serving, no pod differs, and nothing conflicts, apart from what was accepted.
	Safe Verdict = "Safe"
	// Unknown means that no harm is known, but only a node can decide, or the caller may not read enough.
	Unknown Verdict = "Unknown"
	// Harmful is any other change, or one that the API server refuses.
	Harmful Verdict = "Harmful"
)

func rank(v Verdict) int { return slices.Index([]Verdict{Unchanged, Safe, Unknown, Harmful}, v) }

func worse(a, b Verdict) Verdict {
	if rank(b) > rank(a) {
		return b
	}
	return a
}

// Result is the result of "kubectl ndev diff".
type Result struct {
	metav1.TypeMeta `json:",inline"`

	// Verdict is the worst of the networks' verdicts.
	Verdict  Verdict    `json:"verdict"`
	Networks []*Network `json:"networks"`
	// Skipped counts the objects of other kinds.
	Skipped map[string]int `json:"skipped,omitempty"`
}

// DeepCopyObject implements [runtime.Object]. A shallow copy is enough for printers.
func (r *Result) DeepCopyObject() runtime.Object { return new(*r) }

// Network is the verdict on one network.
type Network struct {
	Name    string  `json:"name"`
	Verdict Verdict `json:"verdict"`
	IsNew   bool    `json:"new,omitempty"`
	// Fields are those of an existing network's spec that change.
	Fields  []string `json:"fields,omitempty"`
	Effects []Effect `json:"effects,omitempty"`
}

// Effect is one consequence of a change, with the nodes or the pods that it concerns. A safe one is a warning.
type Effect struct {
	Verdict Verdict  `json:"verdict"`
	What    string   `json:"what"`
	Nodes   []string `json:"nodes,omitempty"`
	Pods    []string `json:"pods,omitempty"`
	// Acceptable is true if a planned change can have the effect, and Accepted if the caller has expected it.
	Acceptable bool `json:"acceptable,omitempty"`
	Accepted   bool `json:"accepted,omitempty"`
	// acceptableWith is a field that makes the effect acceptable if the caller lists it.
	acceptableWith string
}

// add joins the effects that have the same text.
func (n *Network) add(e Effect) {
	i := slices.IndexFunc(n.Effects, func(known Effect) bool { return known.What == e.What })
	if i < 0 {
		n.Effects = append(n.Effects, e)
		return
	}
	known := &n.Effects[i]
	known.Nodes = append(known.Nodes, e.Nodes...)
	known.Pods = slices.Compact(append(known.Pods, e.Pods...))
}

// Compare judges the networks of the input as if all were applied together. It changes nothing.
func Compare(ctx context.Context, cluster *provision.Cluster, read *reader.Reader, driver string, in *Input,
	accepted Acceptance,
) (*Result, error) {
	reviews, err := cluster.Review(ctx, in.Networks)
	if err != nil {
		return nil, err
	}
	f, err := readFacts(ctx, cluster, read, driver, in, reviews)
	if err != nil {
		return nil, err
	}
	result := &Result{
		TypeMeta: metav1.TypeMeta{APIVersion: inventory.APIVersion, Kind: "NetworkDiff"},
		Verdict:  Unchanged, Skipped: in.Skipped,
	}
	for _, r := range reviews {
		n := f.judge(r)
		n.conclude(accepted)
		result.Networks = append(result.Networks, n)
		result.Verdict = worse(result.Verdict, n.Verdict)
	}
	return result, nil
}
