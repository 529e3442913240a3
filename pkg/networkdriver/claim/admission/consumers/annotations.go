// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"context"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// ReasonAnnotationNotApplied is the event reason for a pod whose address annotations have no effect.
const ReasonAnnotationNotApplied = "AnnotationNotApplied"

// Annotations reads the addresses that the pods of a checker choose.
type Annotations struct{ checker *Checker }

// WatchAnnotations makes the checker report annotations without effect. Call it before [Checker.Follow].
func (ch *Checker) WatchAnnotations() Annotations {
	a := Annotations{ch}
	ch.pods.review = a.reportEdits
	ch.pods.annotated = a.reviewNetworks
	return a
}

// Read returns the choices of the pod of a device that is about to be prepared.
func (a Annotations) Read(ctx context.Context, row *tables.DRAAllocation) (map[string]podaddress.Choice, error) {
	if kept, _ := a.checker.pods.of(row.PodUID); len(kept.uses) > 0 {
		return kept.choices, nil
	}
	pod, err := a.checker.ask(ctx, row)
	if err != nil {
		return nil, err
	}
	a.checker.pods.anticipate(pod) // The later checks of this Prepare then need no request.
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
	ch := a.checker
	kept, _ := ch.pods.of(pod.UID)
	for row := range ch.Allocations.List(ch.DB.ReadTxn(), tables.AllocationsByPod(pod.UID)) {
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
		ch.Events.Warn(types.Sandbox{PodNamespace: pod.Namespace, PodName: pod.Name, PodUID: pod.UID},
			ReasonAnnotationNotApplied, message)
	}
}

// reviewNetworks reports the stray annotations of a pod that has begun to name a network. Until a pod with claims runs,
// one of its claims may still be unprepared, so [Checker.CheckContainer] reports those.
func (a Annotations) reviewNetworks(pod *corev1.Pod) {
	kept, _ := a.checker.pods.of(pod.UID)
	if !isTerminating(pod) && (len(kept.uses) == 0 || pod.Status.Phase == corev1.PodRunning) {
		a.checker.reportStrayAnnotations(types.Sandbox{PodNamespace: pod.Namespace, PodName: pod.Name, PodUID: pod.UID}, kept)
	}
}

// reportStrayAnnotations reports an annotation for a network that the pod does not join. All claims of the pod must be
// prepared. It reads only memory, and one event stands for all such annotations.
func (ch *Checker) reportStrayAnnotations(s types.Sandbox, pod spec) {
	if len(pod.choices) == 0 {
		return
	}
	var joined []string
	for _, u := range pod.uses {
		for _, row := range ch.rowsOf(s, u.claim) {
			if network := row.Config.Network; network != "" && !slices.Contains(joined, network) {
				joined = append(joined, network)
			}
		}
	}
	for _, network := range slices.Sorted(maps.Keys(pod.choices)) {
		if slices.Contains(joined, network) {
			continue
		}
		cause := problem.Sprintf("the annotation %s has no effect, because the pod does not join that network",
			pod.choices[network].Keys[0])
		message := cause.Fix("add the network's limit or claim, and recreate the pod")
		if len(joined) > 0 {
			message = cause.Fix("start the annotation with a network that the pod joins (%s), and recreate the pod",
				advice.Similar(network, joined))
		}
		ch.Events.Warn(s, ReasonAnnotationNotApplied, message)
		return
	}
}

// namesNewNetwork reports whether the pod's annotations name a network that those of its former version did not.
func (s spec) namesNewNetwork(former spec) bool {
	for network := range s.choices {
		if _, wasNamed := former.choices[network]; !wasNamed {
			return true
		}
	}
	return false
}
