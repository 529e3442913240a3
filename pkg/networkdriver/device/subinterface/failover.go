// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// The parent "default" stands for the NIC of the node's default route, and this file decides when it follows that
// route to another NIC. For example, eth0 has the Node's address and the default route with the metric 100, and eth1
// has a backup route with the metric 200. Pods have subinterfaces of eth0.
//
// The route of eth0 disappears, but eth0 keeps the address. That is a "failover": the agent expects the route to
// return, so eth0 stays the "intended" NIC, on which pods belong. After an hour, or when eth0 loses the address, eth1
// becomes the intended NIC, and eth0 the "former" one. New pods still get eth0, the NIC "in use", as long as any pod
// of the node uses it, and the agent reports that they are on the wrong NIC. When the route returns to the former NIC,
// that NIC is the intended one again at once.

// failoverLimit is how long the default route may be away from a NIC that still has the Node's address, before the
// default parent follows it.
const failoverLimit = time.Hour

// defaultChoice holds the names of the default parent's NICs.
type defaultChoice struct {
	// intended is the NIC that pods belong on, or "" if there is none. routedAt is when it last had the default route,
	// and former is the NIC that a failover has left, until the route returns to it.
	intended, former string
	routedAt         time.Time
	// metric is that of the route at that time, and addresses are those of the Node that the NIC had. Without --node-ip,
	// kubelet may replace them in the Node's status as soon as the route moves.
	metric    uint32
	addresses []netip.Addr
	// inUse is the NIC that new pods get. It stays the same while pods use it, so that the pods of a node are never
	// split between two L2 segments. trunk is the NIC below it if it is a VLAN interface, and else the same NIC.
	inUse, trunk string
}

// chooseDefault decides on the default parent's NICs. If none is in use, the refusal follows the parent's name.
func (k kernel) chooseDefault(nics map[string]nicInfo) (_ defaultChoice, refusal string, _ error) {
	routed, metric, refusal, err := k.routeNIC(nics)
	if err != nil {
		return defaultChoice{}, "", err
	}
	pinned := k.pinnedNIC(nics, routed)
	// After a restart, the pods show which NIC had the route.
	c := *cmp.Or(k.state.defaultNIC.Load(), &defaultChoice{intended: pinned, routedAt: time.Now()})
	// A route that returns to its former NIC ends a failover, and does not begin one.
	isFailover := routed != c.intended && (routed == "" || routed != c.former) && time.Since(c.routedAt) < failoverLimit
	if isFailover {
		if routed != "" && metric < c.metric { // A better route has appeared, so the NIC has not failed.
			c.addresses = nil
		}
		remaining, err := k.nodeAddressesOn(nics[c.intended], c.addresses)
		if err != nil {
			return c, "", err
		}
		isFailover = len(remaining) > 0
	}
	if !isFailover {
		if routed != c.intended {
			c.former, err = k.nextFormer(c, routed, nics)
			if err != nil {
				return c, "", err
			}
		}
		c.addresses, err = k.nodeAddressesOn(nics[routed], c.addresses)
		if err != nil {
			return c, "", err
		}
		c.intended = routed
		c.routedAt = time.Now()
		c.metric = metric
	}
	c.inUse = cmp.Or(pinned, c.intended)
	c.trunk = ""
	if found, exists := nics[c.inUse]; exists {
		c.trunk = trunkAmong(nics, found).attrs.Name
	}
	k.state.defaultNIC.Store(&c)
	if c.inUse != "" {
		refusal = ""
	}
	return c, refusal, nil
}

// nextFormer returns the NIC to remember when pods are about to follow the default route from c.intended to routed.
// If the route later returns to the remembered NIC, pods follow at once instead of waiting for failoverLimit. A NIC
// that still has a default route is not remembered: it has not failed, but a better route has replaced it.
func (k kernel) nextFormer(c defaultChoice, routed string, nics map[string]nicInfo) (string, error) {
	left, exists := nics[c.intended]
	switch {
	case routed == c.former:
		return "", nil
	case !exists:
		return c.former, nil
	}
	h, err := k.open()
	if err != nil {
		return "", err
	}
	defer h.Close()
	routes, err := hostnet.Kernel{Conn: h}.DefaultRoutes()
	for _, r := range routes {
		if r.Index == left.attrs.Index && !r.Policy {
			return "", nil
		}
	}
	return c.intended, err
}

// nodeAddressesOn returns the NIC's addresses that are in the Node's status or among the earlier ones. The NIC may be zero.
func (k kernel) nodeAddressesOn(n nicInfo, earlier []netip.Addr) (found []netip.Addr, _ error) {
	if n.attrs == nil || k.node == nil || k.node.Addresses == nil {
		return nil, nil
	}
	h, err := k.open()
	if err != nil {
		return nil, err
	}
	defer h.Close()
	addrs, err := hostnet.Kernel{Conn: h}.Addresses()
	nodeIPs, _ := k.node.Addresses()
	nodeIPs = slices.Concat(nodeIPs, earlier)
	for _, a := range addrs {
		if a.Index == n.attrs.Index && slices.ContainsFunc(nodeIPs, func(ip netip.Addr) bool { return ip.Unmap() == a.Addr }) {
			found = append(found, a.Addr)
		}
	}
	return found, err
}

// isWrong reports whether pods on the NIC are in another L2 segment than the default parent stands for.
func (c *defaultChoice) isWrong(name string) bool {
	return c != nil && c.intended != "" && name != c.intended
}

// wrongParentProblem returns what the NodeConfig reports after the parent's name, or "".
func (k kernel) wrongParentProblem(c defaultChoice) string {
	if !c.isWrong(c.inUse) {
		return ""
	}
	const maxListed = 8
	var pods []string
	if k.node.Pods != nil {
		pods = k.node.Pods(k.defaultDevice())
	}
	if more := len(pods) - maxListed; more > 0 {
		pods = append(pods[:maxListed], fmt.Sprintf("and %d more", more))
	}
	return problem.Sprintf("cannot follow the default route to %s while pods use it (%s)",
		c.intended, strings.Join(pods, ", ")).Fix("drain the node, or stop all of those pods at the same time")
}

// parentFault returns the health condition of a subinterface of the default parent that is on the wrong NIC.
// A NIC that was renamed since Setup is still the right one.
func (o *observed) parentFault() (_ types.Fault, found bool) {
	c := o.kernel.state.defaultNIC.Load()
	if !o.followsDefaultRoute() || !c.isWrong(o.placement.Parent) || !c.isWrong(o.parent.Attrs().Name) {
		return types.Fault{}, false
	}
	return types.Fault{Cause: types.CauseWrongParent, Of: types.OfPF, Message: fmt.Sprintf(
		"its parent is %s, but the node's default route uses %s, which may be in another L2 segment: the parent follows "+
			"when no pod of the node uses it, so drain the node", o.placement.Parent, c.intended)}, true
}
