// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package antispoof

import (
	"slices"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
)

// XDP refuses the bind of AF_XDP sockets in pods. Package xdpguard implements it, and describes the methods.
type XDP interface {
	Load()
	Deny(pod kubetypes.UID, netns string)
	Allow(pod kubetypes.UID)
	Denies(pod kubetypes.UID) bool
	Gap(pod kubetypes.UID) error
}

// Prepare does the slow work for the devices' rules ahead of the attach, for which the runtime waits.
func (f *Filter) Prepare(rows []*tables.DRAAllocation) {
	if len(f.FilteredPods(rows)) > 0 {
		f.XDP.Load()
	}
}

// FilteredPods returns the pods that have an interface with rules among the devices, or are about to get one.
func (f *Filter) FilteredPods(rows []*tables.DRAAllocation) (pods []kubetypes.UID) {
	for _, i := range podinterface.Of(rows) {
		if f.isFiltered(i) {
			pods = append(pods, i.Stored().PodUID)
		}
	}
	return pods
}

func (f *Filter) isFiltered(i podinterface.Interface) bool {
	row := i.Stored()
	exemption, known := f.exemption(row)
	isExempt := exemption != (gap{}) || !known && row.Spoofing.Exempt
	return !isExempt && !hasObstacle(row.Spoofing) && !row.Config.AllocateOnly
}

// allowXDP is for an interface without rules. The program covers a whole pod, so another interface may still need it.
func (f *Filter) allowXDP(i podinterface.Interface, pod []*tables.DRAAllocation) {
	isOtherFiltered := func(other podinterface.Interface) bool { return other.ID() != i.ID() && f.isFiltered(other) }
	if !slices.ContainsFunc(podinterface.Of(pod), isOtherFiltered) {
		f.XDP.Allow(i.Stored().PodUID)
	}
}
