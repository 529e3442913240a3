// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicehealth"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodeconfig"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// problems returns all problems with their impact, the most severe first.
func (v View) problems() (all []Problem) {
	degraded := slices.Clone(v.Degraded)
	waiting := slices.Clone(v.Waiting)
	notices := slices.Clone(v.Notices)
	for _, r := range v.Reports {
		manager := r.Manager.String()
		for _, p := range r.Problems {
			list := &degraded
			if v.merged.Owns(poolfilter.Port{Manager: manager, NIC: p.Interface}, p.Field) {
				list = &notices
			}
			*list = append(*list, Problem{
				Reason: ReasonConfigNotMet, Message: p.Message, Field: p.Field, Manager: manager, Interface: p.Interface,
			})
		}
		for _, pf := range r.PFs {
			if pf.State == v2alpha1.PFWaiting || pf.State == v2alpha1.PFChanging {
				waiting = append(waiting,
					Problem{Reason: ReasonInProgress, Message: pf.Message, Manager: manager, Interface: pf.Name})
			}
		}
	}
	for _, a := range v.Allocations {
		if failedByNode(a) {
			degraded = append(degraded, Problem{Reason: ReasonDeviceFailed, Pools: []string{a.Pool},
				Message: fmt.Sprintf("device %s of claim %s: %s", a.DeviceName, a.Claim(), problem.Unmark(a.Error))})
		}
	}
	if err := v.Gate.Problem; err != nil {
		degraded = append(degraded, Problem{Reason: ReasonGateFailed, Message: err.Error()})
	}
	add := func(impact v2alpha1.ProblemImpact, problems []Problem) {
		for _, p := range problems {
			p.Impact = impact
			all = append(all, p)
		}
	}
	add(v2alpha1.ImpactNotReady, v.NotReady)
	add(v2alpha1.ImpactDegraded, degraded)
	add(v2alpha1.ImpactWaiting, waiting)
	add(v2alpha1.ImpactNotice, notices)
	return all
}

// degradedCondition returns a condition with the reason of the first failure and the messages of all. It shows the
// changes that are under way if there is no failure to report.
func degradedCondition(problems []Problem) metav1.Condition {
	messages := map[v2alpha1.ProblemImpact][]string{}
	reason := ""
	for _, p := range problems {
		if p.Impact == v2alpha1.ImpactDegraded && reason == "" {
			reason = p.Reason
		}
		if p.Field != "" {
			p.Message = p.Field + ": " + p.Message
		}
		messages[p.Impact] = append(messages[p.Impact], p.Message)
	}
	if reason != "" {
		return nodeconfig.Condition(v2alpha1.ConditionDegraded, true, reason,
			strings.Join(messages[v2alpha1.ImpactDegraded], "; "))
	}
	if progress := messages[v2alpha1.ImpactWaiting]; len(progress) > 0 {
		return nodeconfig.Condition(v2alpha1.ConditionDegraded, false, ReasonInProgress, strings.Join(progress, "; "))
	}
	return nodeconfig.Condition(v2alpha1.ConditionDegraded, false, ReasonAsConfigured,
		"all of the configuration is applied")
}

// Add adds problems that have their impact, and do not stop the driver from serving. Of those that differ only in their
// message, it adds the first.
func (v *View) Add(problems []Problem) {
	for _, p := range distinct(problems) {
		switch p.Impact {
		case v2alpha1.ImpactDegraded:
			v.Degraded = append(v.Degraded, p)
		case v2alpha1.ImpactWaiting:
			v.Waiting = append(v.Waiting, p)
		default:
			v.Notices = append(v.Notices, p)
		}
	}
}

// AddPendingManager adds a device manager whose devices and problems are still those of an earlier configuration.
func (v *View) AddPendingManager(manager types.DeviceManagerType) {
	v.Waiting = append(v.Waiting, Problem{Reason: ReasonInProgress, Manager: manager.String(),
		Message: fmt.Sprintf("the device manager %s is applying the configuration", manager)})
}

// AddUnhealthyPools adds each pool in which no device can take a new pod because of its health. The health of a
// prepared device counts only if its PF is the cause, because a pod can break its own device.
func (v *View) AddUnhealthyPools(configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig, devices []*tables.DRADevice,
	faults []*tables.DeviceHealth,
) {
	causes := map[string]string{}
	for _, h := range faults {
		isPrepared := slices.ContainsFunc(v.Allocations,
			func(a *tables.DRAAllocation) bool { return a.DeviceName == h.Device })
		for _, f := range slices.Backward(h.Faults) {
			taints := devicehealth.Taints(&tables.DeviceHealth{Faults: []tables.DeviceFault{f}}, "")
			if len(taints) > 0 && (!isPrepared || f.Of == types.OfPF) {
				causes[h.Device] = f.Message
			}
		}
	}
	v.faults = causes
	if len(causes) == 0 {
		return
	}
	assignment, _ := pools.Assign(slices.Values(devices), slices.Values(v.Allocations), configs)
	for _, pool := range slices.Sorted(maps.Keys(assignment)) {
		members := assignment[pool]
		if !slices.ContainsFunc(members, func(d *tables.DRADevice) bool { return causes[d.Name] == "" }) {
			v.Notices = append(v.Notices,
				Problem{Reason: problem.ReasonPoolUnhealthy, Pools: []string{pool}, Message: causes[members[0].Name]})
		}
	}
}

// distinct returns the first of each group of problems that differ only in their message, up to the API's limit.
func distinct(all []v2alpha1.Problem) (kept []v2alpha1.Problem) {
	for _, p := range all {
		if len(kept) < v2alpha1.MaxProblems && !slices.ContainsFunc(kept, func(k v2alpha1.Problem) bool {
			return k.Reason == p.Reason && k.Impact == p.Impact && k.Field == p.Field && k.Manager == p.Manager &&
				k.Interface == p.Interface && slices.Equal(k.Pools, p.Pools)
		}) {
			kept = append(kept, p)
		}
	}
	return kept
}
