// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"slices"

	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/advice"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// findNextSteps says how to look beyond what the API shows: at the wiring if there is no finding, and at the frames of
// a device that waits for a lease or a router.
func (t *diagnoser) findNextSteps() {
	var lines []string
	for _, d := range t.devices {
		kind := devicekind.Of(d.Manager)
		// The advice puts the network's name into a shell command.
		hasPlainNetworkName := d.Use != nil && advice.IsName(d.Use.Network)
		hasWiring := kind.Name != devicekind.Dummy
		if !hasPlainNetworkName || !hasWiring {
			continue
		}
		switch {
		case len(t.Missing) == 0:
			lines = append(lines, "If the pod has no traffic, "+t.testWiring(d.Use.Network, t.pod.Namespace))
		case t.awaited != "" && !isReady(d):
			w := traffic.Wait{ForLease: t.awaited == problem.NoDHCPServer, IsHardware: kind.IsHardware, VLAN: d.Use.VLAN}
			lines = append(lines, "On network "+d.Use.Network+", "+w.Sent()+"; "+w.Where())
		}
	}
	slices.Sort(lines)
	t.nextSteps = slices.Compact(lines)
}

// noteAwaited remembers a problem for which a capture on the node would help.
func (t *diagnoser) noteAwaited(reason problem.Reason) {
	if reason == problem.NoDHCPServer || reason == problem.NoRouter {
		t.awaited = reason
	}
}
