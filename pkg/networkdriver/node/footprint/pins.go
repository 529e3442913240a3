// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package footprint

import (
	"context"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// XDPGuard keeps the BPF program that refuses AF_XDP. Package xdpguard implements it, and describes the methods.
type XDPGuard interface {
	Sweep(needed func() []kubetypes.UID) (changed bool)
	CloseGaps() (changed bool)
	Close()
}

// pins is that program, with its list of pods.
type pins struct {
	guard        XDPGuard
	filteredPods func([]*tables.DRAAllocation) []kubetypes.UID
	gapsChanged  func(namespace string)
}

// follows is false, so that a node whose pods come and go does not attach the program for each of them.
func (pins) follows(*tables.DRAAllocation) bool { return false }

// reconcile is never idle, because any attach may pin the program.
func (p pins) reconcile(_ context.Context, d demand) (isIdle bool) {
	var changed bool
	if d.isComplete {
		// The guard reads the table under its lock, so that it keeps a pod that was attached during this pass.
		changed = p.guard.Sweep(func() []kubetypes.UID { return p.filteredPods(d.currentRows()) })
	} else {
		changed = p.guard.CloseGaps()
	}
	if changed {
		d.reportGaps(p.gapsChanged)
	}
	return false
}
