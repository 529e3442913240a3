// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// The claim templates for a physical NIC that keeps its IP addresses, and for subinterfaces that join the network of
// the same name. The macvlan parent is the PF, and the ipvlan parent is a bond.
const (
	physicalNIC, netMacvlan, netIPvlan = "physical", "net-macvlan", "net-ipvlan"

	macvlanVLAN = 1006
	bond        = "bond0"
	// linkCount is the maximum number of subinterfaces on each parent.
	linkCount = 4
)

// ownAddresses are the addresses that IPAM does not allocate: those of the physical NIC and of the ipvlan witness pod.
var ownAddresses = []netip.Addr{netip.MustParseAddr("10.1.2.5"), netip.MustParseAddr("2001:db8:12::5"),
	netip.MustParseAddr("10.4.0.2")}

// configureNICs is a script that configures the node's NICs after a boot. The bond's port is a veth because the node
// has no third NIC.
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

// showNICs prints the addresses and routes of the physical NIC and the parents, and the bond's ports.
const showNICs = `{ ip -br address; ip route show table all; } | grep -E '(^| )(` + lab.Uplink + `|` + lab.Uplink2 + `|` + bond + `) ' | sort
cat /sys/class/net/` + bond + `/bonding/slaves`

// kindManagers and kindPools are fragments of the NodeConfig.
const (
	kindManagers = `
    netdev: {enabled: true}
    bridge: {enabled: true, parents: [{ifName: br-pods, create: true}]}
    macvlan: {enabled: true, parents: [{ifName: PF, mode: bridge, links: LINKS}]}
    ipvlan: {enabled: true, parents: [{ifName: ` + bond + `, mode: L2, links: LINKS}]}`
	kindPools = `
  - {name: netdev, filter: {deviceManagers: [netdev], ifNames: [` + lab.Uplink2 + `], policyRouted: true}}
  - {name: bridge, filter: {deviceManagers: [bridge]}}
  - {name: macvlan, filter: {deviceManagers: [macvlan]}}
  - {name: ipvlan, filter: {deviceManagers: [ipvlan]}}`
)

// kindTemplate is a format for a DeviceClass and a claim template. Its arguments are the name, the pool, the
// parameters and the number of devices.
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
spec: {spec: {devices: {requests: [{name: net, exactly: {deviceClassName: %[2]s, count: %[4]d}}],
  config: [{opaque: {driver: DRIVER, parameters: {podIfName: net0, %[3]s}}}]}}}
`

// kindNetwork is a format for a network. Its arguments are the name, the pool, the VLAN and the first three bytes of
// the subnet.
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

// withKinds adds the physical NIC, the parents and their claim templates to a bench's manifest.
func withKinds(manifest string) string {
	const pools = "\n  pools:"
	managers := strings.ReplaceAll(kindManagers, "LINKS", fmt.Sprint(linkCount))
	return strings.Replace(manifest, pools, managers+pools+kindPools, 1) +
		fmt.Sprintf(kindNetwork, netMacvlan, "macvlan", macvlanVLAN, "10.6.0") +
		fmt.Sprintf(kindNetwork, netIPvlan, "ipvlan", 0, "10.4.0") +
		fmt.Sprintf(kindTemplate, physicalNIC, "netdev", "keepAddresses: true", 1) +
		fmt.Sprintf(kindTemplate, netMacvlan, "macvlan", "network: "+netMacvlan, 1) +
		fmt.Sprintf(kindTemplate, netIPvlan, "ipvlan", "network: "+netIPvlan, 1) +
		fmt.Sprintf(kindTemplate, "macvlan", "macvlan", fmt.Sprint("vlan: ", firstVLAN), 1) +
		fmt.Sprintf(kindTemplate, "ipvlan", "ipvlan", "addresses: [10.4.0.2/24]", 1) + featureObjects()
}

// kindPods cover each kind of device. Two of the pods have macvlan subinterfaces in the same VLAN.
var kindPods = []kind{
	{template: physicalNIC, shape: "plain"}, {template: netIPvlan, shape: "plain"},
	{template: netMacvlan, shape: "plain"}, {template: netMacvlan, shape: "sidecar"},
}

// kindPoints are the crash points at which the agent changes physical NICs and subinterfaces.
var kindPoints = []crashpoint.Point{
	crashpoint.SetupAfter, crashpoint.AttachMoved, crashpoint.DetachMoved, crashpoint.FreeBefore, crashpoint.FreeAfter,
}

// kindJobs returns the faults for physical NICs and subinterfaces.
func kindJobs() []job {
	return inKindsCluster("kinds", slices.Concat(
		killJobs(physicalNIC, "physical NIC", 0, kindPoints), killJobs(netMacvlan, "macvlan", 1, kindPoints),
		killJobs(netIPvlan, "ipvlan", 2, kindPoints), podJobs("all kinds", kindPods),
		[]job{{fault: "30 pods", description: "all kinds, churn", rounds: 1, run: kindChurn}}))
}

// killJobs kills the agent at each point under one pod, because a crash point fires only for the first device that
// reaches it. The offset varies the pods' shapes.
func killJobs(template, description string, offset int, points []crashpoint.Point) (jobs []job) {
	for i, p := range places {
		if slices.Contains(points, p.point) {
			jobs = append(jobs, job{fault: kill, description: description + ", " + p.description, rounds: 4,
				run: func(ctx context.Context, b *bench, number int) error {
					if template == netMacvlan && number%2 == 0 {
						if err := b.useFirstMacvlan(ctx); err != nil {
							return err
						}
					}
					return b.interrupt(ctx, p, kill, number,
						[]kind{{template: template, shape: shapes[(i+offset+number)%len(shapes)]}})
				}})
		}
	}
	return jobs
}

// useFirstMacvlan starts and deletes a pod. A new agent creates its first macvlan on the host, and later ones in their
// pods.
func (b *bench) useFirstMacvlan(ctx context.Context) error {
	names, err := b.started(ctx, kind{template: netMacvlan, shape: "plain"})
	if err != nil {
		return err
	}
	return b.delete(ctx, 1, names...)
}

// podJobs returns the faults that hit all of the pods at once.
func podJobs(of string, pods []kind) []job {
	return []job{
		{fault: "pods deleted by force", description: of + ", agent down", rounds: 3, run: forcedDeletion(true, 0, pods)},
		{fault: "sandbox killed", description: of + ", agent up", rounds: 3, run: recreateSandboxes(false, pods)},
		{fault: "sandbox killed", description: of + ", agent down", rounds: 3, run: recreateSandboxes(true, pods)},
		{fault: "power cut", description: of + ", while pods run", rounds: 1, run: rebooted((*lab.Node).Reset, pods)},
	}
}

func inKindsCluster(group string, jobs []job) []job {
	for i := range jobs {
		jobs[i].group = group
		jobs[i].kinds = true
	}
	return jobs
}

// kindChurn runs a churn that keeps the physical NIC and all subinterfaces in use.
func kindChurn(ctx context.Context, b *bench, _ int) error {
	return b.watchedChurn(ctx, &churnState{ // witness pods hold one subinterface of each parent
		benches: []*bench{b}, lanes: []*lane{{b, physicalNIC, 1}, {b, netMacvlan, linkCount - 1},
			{b, netIPvlan, linkCount - 1}},
		left: map[string]int{physicalNIC: 4, netMacvlan: 13, netIPvlan: 13},
	})
}

// booted recreates the directories and the NIC configuration that a reboot removes, and starts the operator.
func (b *bench) booted(ctx context.Context) error {
	_, err := b.node.Run(ctx, "mkdir -p "+seenDir+" "+crashDir)
	if err != nil || !b.kinds {
		return err
	}
	if _, err := b.node.Run(ctx, configureNICs); err != nil {
		return err
	}
	if state, err := b.node.Process(ctx, deploy.Operator); err == nil && state.Running {
		return nil
	}
	return b.StartOperator(ctx, b.node)
}

// nics returns the output of showNICs, or an empty string if the bench has no physical NIC or parents.
func (b *bench) nics(ctx context.Context) (string, error) {
	if !b.kinds {
		return "", nil
	}
	return b.node.Run(ctx, showNICs)
}

const showInterface = "ip -d address show dev " + ifName + "; ip route show table all; ip rule; " +
	"echo members: $(ip -o link show master " + ifName + " | wc -l)"

// lacks describes what is missing from a pod's device, or returns an empty string. A physical NIC must have its
// addresses and routes. A subinterface must have its address and the parent that puts it in the right VLAN.
func (b *bench) lacks(ctx context.Context, pod string) string {
	var want []string
	parent := ""
	switch {
	case strings.Contains(pod, physicalNIC):
		want = []string{
			"inet 10.1.2.5/31", "inet6 2001:db8:12::5/64", "10.2.0.0/16 via 10.1.2.4 dev net0 metric 7",
			"2001:db8:13::/48 via 2001:db8:12::4 dev net0", "default via 10.1.2.4 dev net0 table", "from 10.1.2.5 lookup",
		}
	case strings.Contains(pod, netMacvlan):
		want = []string{"macvlan mode bridge", "inet 10.6.0.1"}
		parent = fmt.Sprint(lab.Uplink, ".", macvlanVLAN)
	case strings.Contains(pod, netIPvlan):
		want = []string{"ipvlan mode l2", "inet 10.4.0.1"}
		parent = bond
	default:
		i := slices.IndexFunc(features, func(f feature) bool { return strings.Contains(pod, f.template) })
		if i < 0 {
			return ""
		}
		want = slices.Clone(features[i].shows)
	}
	if parent != "" {
		index, err := b.node.Run(ctx, "cat /sys/class/net/"+parent+"/ifindex")
		if err != nil {
			return err.Error()
		}
		want = append(want, ifName+"@if"+index+":")
	}
	out, err := b.inPod(ctx, pod, showInterface)
	if err != nil {
		return err.Error()
	}
	has := strings.Join(strings.Fields(out), " ")
	want = slices.DeleteFunc(want, func(w string) bool { return strings.Contains(has, w) })
	if len(want) > 0 {
		return fmt.Sprintf("pod %s lacks %q: %s", pod, want, out)
	}
	return ""
}
