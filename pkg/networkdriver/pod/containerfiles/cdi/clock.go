// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cdi

import (
	specs "tags.cncf.io/container-device-interface/specs-go"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/clockhold"
)

// Clock is the PTP clock of one of a request's interfaces.
type Clock struct {
	clockhold.Clock
	Request, IfName string
	Writable        bool
}

// AddClock gives the clock to the containers that list its request.
func AddClock(g *Gate, c Clock) { g.clocks = append(g.clocks, c) }

func (g Gate) addClocks(edits *specs.ContainerEdits, device string) {
	for _, c := range g.clocks {
		if deviceName(g.Claim, c.Request) != device {
			continue
		}
		node := &specs.DeviceNode{Path: c.Path(), Permissions: "r"}
		if c.Writable {
			node.Permissions = "rw"
		}
		edits.DeviceNodes = append(edits.DeviceNodes, node)
		edits.Env = append(edits.Env, "PTP_CLOCK_"+variablePart(c.IfName)+"="+c.Path())
	}
}
