// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package main

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/internal/crashpoint"
	"github.com/cilium/networkdriver/test/lab"
)

// Templates of claims for a whole NIC that keeps its addresses, and for links that join the network of the same name. The macvlan links
// are on the PF, beside its VFs, and the ipvlan links on a bond.
const (
	wholeNIC, netMacvlan, netIPvlan = "whole", "net-macvlan", "net-ipvlan"

	macvlanVLAN = 1006
	bond        = "bond0"
	// linkCount is how many links a parent may have.
	linkCount = 4
)

// ownAddresses are those that no network gives out: the whole NIC's, and that of the ipvlan link that stays.
var ownAddresses = []netip.Addr{netip.MustParseAddr("10.1.2.5"), netip.MustParseAddr("2001:db8:12::5"), netip.MustParseAddr("10.4.0.2")}

// configureNICs is what the node does to its NICs when it boots. The bond's port is a veth, for want of a third NIC.
const configureNICs = `set -e; [ ! -e /sys/class/net/` + bond + ` ] || exit 0
nic=` + lab.Uplink2 + ` bond=` + bond + `
ip link set $nic up
ip address add 10.1.2.5/31 dev $nic
ip address add 2001:db8:12::5/64 dev $nic nodad
ip route add 10.2.0.0/16 via 10.1.2.4 dev $nic metric 7
ip route add 2001:db8:13::/48 via 2001:db8:12::4 dev $nic
ip route add default via 10.1.2.4 dev $nic table 101
ip address add 10.3.0.1/24 dev ` + lab.Uplink + `
ip link add $bond address 02:00:00:00:0b:01 type bond mode active-backup
ip link add port0 type veth peer name switch0
ip link set port0 master $bond
ip link set switch0 up
ip link set $bond up
ip address add 10.4.0.1/24 dev $bond`

// showNICs prints the addresses and routes of the whole NIC and the parents, and the bond's ports.
const showNICs = `{ ip -br address; ip route show table all; } | grep -E '(^| )(` + lab.Uplink + `|` + lab.Uplink2 + `|` + bond + `) ' | sort
cat /sys/class/net/` + bond + `/bonding/slaves`

// kindManagers and kindPools are lines of the node's configuration.
const (
	kindManagers = `
    netdev: {enabled: true}
    macvlan: {enabled: true, parents: [{ifName: PF, mode: bridge, links: LINKS}]}
    ipvlan: {enabled: true, parents: [{ifName: ` + bond + `, mode: L2, links: LINKS}]}`
	kindPools = `
  - {name: netdev, filter: {deviceManagers: [netdev], ifNames: [` + lab.Uplink2 + `], policyRouted: true}}
  - {name: macvlan, filter: {deviceManagers: [macvlan]}}
  - {name: ipvlan, filter: {deviceManagers: [ipvlan]}}`
)

// kindTemplate takes its name, the pool and parameters.
const kindTemplate = `
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: %[2]s}
spec: {selectors: [{cel: {expression: 'device.driver == "DRIVER" && device.attributes["DRIVER"].pool == "%[2]s"'}}]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: %[1]s, namespace: NAMESPACE}
spec: {spec: {devices: {requests: [{name: net, exactly: {deviceClassName: %[2]s}}],
  config: [{opaque: {driver: DRIVER, parameters: {podIfName: net0, %[3]s}}}]}}}
`

// kindNetwork takes its name, the pool, the VLAN and the first three bytes of its addresses.
const kindNetwork = `
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: %[1]s}
spec:
  namespaceSelector: {}
  pools: [%[2]s]
  vlan: %[3]d
  subnets: [{cidr: %[4]s.0/24, ranges: [{from: %[4]s.10, to: %[4]s.15}]}]
`

// withKinds adds to a bench's objects the whole NIC, the parents, and what pods ask of them.
func withKinds(manifest string) string {
	const pools = "\n  pools:"
	managers := strings.ReplaceAll(kindManagers, "LINKS", fmt.Sprint(linkCount))
	return strings.Replace(manifest, pools, managers+pools+kindPools, 1) +
		fmt.Sprintf(kindNetwork, netMacvlan, "macvlan", macvlanVLAN, "10.6.0") +
		fmt.Sprintf(kindNetwork, netIPvlan, "ipvlan", 0, "10.4.0") +
		fmt.Sprintf(kindTemplate, wholeNIC, "netdev", "keepAddresses: true") +
		fmt.Sprintf(kindTemplate, netMacvlan, "macvlan", "network: "+netMacvlan) +
		fmt.Sprintf(kindTemplate, netIPvlan, "ipvlan", "network: "+netIPvlan) +
		fmt.Sprintf(kindTemplate, "macvlan", "macvlan", fmt.Sprint("vlan: ", firstVLAN)) +
		fmt.Sprintf(kindTemplate, "ipvlan", "ipvlan", "addresses: [10.4.0.2/24]")
}

// kindPods have a device of each kind, and two of them links in one VLAN.
var kindPods = []kind{
	{template: wholeNIC, shape: "plain"}, {template: netIPvlan, shape: "plain"},
	{template: netMacvlan, shape: "plain"}, {template: netMacvlan, shape: "sidecar"},
}

// kindPoints are where such devices are changed.
var kindPoints = []crashpoint.Point{
	crashpoint.SetupAfter, crashpoint.AttachMoved, crashpoint.DetachMoved, crashpoint.FreeBefore, crashpoint.FreeAfter,
}

// kindJobs are the faults of whole NICs and of links on shared ones. A crash point is for the first device that comes there, and so each
// kind has its own line.
func kindJobs() []job {
	var jobs []job
	for i, p := range places {
		if !slices.Contains(kindPoints, p.point) {
			continue
		}
		for k, of := range []struct{ template, says string }{{wholeNIC, "whole NIC"}, {netMacvlan, "macvlan"}, {netIPvlan, "ipvlan"}} {
			jobs = append(jobs, job{fault: kill, says: of.says + ", " + p.says, rounds: 4, run: func(ctx context.Context, b *bench, number int) error {
				return b.interrupt(ctx, p, kill, number, []kind{{template: of.template, shape: shapes[(i+k+number)%len(shapes)]}})
			}})
		}
	}
	jobs = append(jobs,
		job{fault: "pods deleted by force", says: "all three, agent away", rounds: 3, run: forcedDeletion(true, 0, kindPods)},
		job{fault: "pause killed", says: "all three, agent up", rounds: 3, run: sandboxAnew(false, kindPods)},
		job{fault: "pause killed", says: "all three, agent away", rounds: 3, run: sandboxAnew(true, kindPods)},
		job{fault: "30 pods", says: "all three, churn", rounds: 1, run: kindChurn},
		job{fault: "power cut", says: "all three, under pods", rounds: 1, run: rebooted((*lab.Node).Reset, kindPods)},
	)
	for i := range jobs {
		jobs[i].group, jobs[i].kinds = "kinds", true
	}
	return jobs
}

// kindChurn keeps the NIC and both parents full.
func kindChurn(ctx context.Context, b *bench, _ int) error {
	return b.watchedChurn(ctx, &churning{ // one link of each parent is a pod's that stays
		benches: []*bench{b}, lanes: []*lane{{b, wholeNIC, 1}, {b, netMacvlan, linkCount - 1}, {b, netIPvlan, linkCount - 1}},
		left: map[string]int{wholeNIC: 4, netMacvlan: 13, netIPvlan: 13},
	})
}

// booted makes what a node does not have after its boot.
func (b *bench) booted(ctx context.Context) error {
	_, err := b.node.Run(ctx, "mkdir -p "+seenDir+" "+crashDir)
	if err == nil && b.kinds {
		_, err = b.node.Run(ctx, configureNICs)
	}
	return err
}

// nics returns what the node has on the whole NIC and the parents; nothing for a bench without them.
func (b *bench) nics(ctx context.Context) (string, error) {
	if !b.kinds {
		return "", nil
	}
	return b.node.Run(ctx, showNICs)
}

// lacks says what a pod's device lacks of its kind: a whole NIC its addresses and routes, a link its address, or the parent that puts it
// in its VLAN.
func (b *bench) lacks(ctx context.Context, pod string) string {
	var want []string
	parent := ""
	switch {
	case strings.Contains(pod, wholeNIC):
		want = []string{
			"inet 10.1.2.5/31", "inet6 2001:db8:12::5/64", "10.2.0.0/16 via 10.1.2.4 dev net0 metric 7",
			"2001:db8:13::/48 via 2001:db8:12::4 dev net0", "default via 10.1.2.4 dev net0 table", "from 10.1.2.5 lookup",
		}
	case strings.Contains(pod, netMacvlan):
		want, parent = []string{"macvlan mode bridge", "inet 10.6.0.1"}, fmt.Sprint(lab.Uplink, ".", macvlanVLAN)
	case strings.Contains(pod, netIPvlan):
		want, parent = []string{"ipvlan mode l2", "inet 10.4.0.1"}, bond
	default:
		return ""
	}
	if parent != "" {
		index, err := b.node.Run(ctx, "cat /sys/class/net/"+parent+"/ifindex")
		if err != nil {
			return err.Error()
		}
		want = append(want, ifName+"@if"+index+":")
	}
	out, err := b.inPod(ctx, pod, "ip -d address show dev "+ifName+"; ip route show table all; ip rule")
	if err != nil {
		return err.Error()
	}
	has := strings.Join(strings.Fields(out), " ")
	if want = slices.DeleteFunc(want, func(w string) bool { return strings.Contains(has, w) }); len(want) > 0 {
		return fmt.Sprintf("pod %s lacks %q: %s", pod, want, out)
	}
	return ""
}
