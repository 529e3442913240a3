// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package consumers

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// ReasonAnnotationNotApplied is the event reason for a pod whose annotations differ from its prepared device.
const ReasonAnnotationNotApplied = "AnnotationNotApplied"

// Annotations reads the addresses that the pods of a guard choose.
type Annotations struct{ guard *Guard }

// WatchAnnotations makes the guard report the edits that come too late. Call it before [Guard.Follow].
func (g *Guard) WatchAnnotations() Annotations {
	a := Annotations{g}
	g.pods.review = a.reportEdits
	return a
}

// Read returns the choices of the pod of a device that is about to be prepared.
func (a Annotations) Read(ctx context.Context, row *tables.DRAAllocation) (map[string]podaddress.Choice, error) {
	if kept, _ := a.guard.pods.of(row.PodUID); len(kept.uses) > 0 {
		return kept.choices, nil
	}
	pod, err := a.guard.ask(ctx, row)
	if err != nil {
		return nil, err
	}
	a.guard.pods.anticipate(pod) // The later checks of this Prepare then need no request.
	return podaddress.Parse(pod), nil
}

// Has reports whether a device's configuration has all values of a valid choice.
func Has(config types.DeviceConfig, choice podaddress.Choice) bool {
	for _, a := range choice.Addresses {
		if !slices.ContainsFunc(config.Addresses, func(b types.Address) bool { return a.Addr == b.Addr }) {
			return false
		}
	}
	return choice.Err == nil && (choice.MAC == "" || choice.MAC == config.MAC)
}

// wasRemoved reports whether a device has a value from an annotation that the pod no longer has.
func wasRemoved(had *types.Annotated, choice podaddress.Choice) bool {
	return had != nil && (len(had.Addresses) > len(choice.Addresses) || had.MAC != "" && choice.MAC == "")
}

func (a Annotations) reportEdits(pod *corev1.Pod) {
	g := a.guard
	kept, _ := g.pods.of(pod.UID)
	for row := range g.Allocations.List(g.DB.ReadTxn(), tables.AllocationsByPod(pod.UID)) {
		choice := kept.choices[row.Config.Network]
		if isTerminating(pod) || Has(row.Config, choice) && !wasRemoved(row.Config.Annotated, choice) {
			continue
		}
		message := problem.Sprintf(
			"the pod's annotations for network %s differ from the addresses that its device was prepared with",
			row.Config.Network).
			Fix("recreate the pod to apply them")
		if choice.Err != nil {
			message = "the pod keeps its addresses, but could not start again: " + choice.Err.Error()
		}
		g.Events.Warn(types.Sandbox{PodNamespace: pod.Namespace, PodName: pod.Name, PodUID: pod.UID},
			ReasonAnnotationNotApplied, message)
	}
}
