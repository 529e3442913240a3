// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimparams

import "github.com/cilium/networkdriver/api/v2alpha1/ifsysctl"

const (
	useIPAM   = "configure addresses under ipam in the NetworkAttachmentDefinition"
	useTuning = "chain the CNI plugin tuning in the NetworkAttachmentDefinition"
)

// table is in the order in which the parameters are checked. Run "make generate" after a change.
var table = []Parameter{{
	Name: "vlan", Type: Integer, Max: MaxVLAN, Chooses: "VLAN",
	WithCNI: "set the VLAN in the NetworkAttachmentDefinition, as sriov-cni's vlan",
	Doc:     "0, the default, is untagged. Only VFs, bridges, macvlan, and ipvlan in mode `L2`.",
}, {
	Name: "network", Type: String, NetworkOnly: always, Survives: true,
	WithCNI: "name a NetworkAttachmentDefinition in the pod's annotation k8s.v1.cni.cncf.io/networks",
	Doc: "The name of a [network](../configuration/networks.md). Not with `vlan`, or `routes` that are not " +
		"`preferred`.",
}, {
	Name: "podIfName", Type: String, NetworkOnly: always, Survives: true,
	WithCNI: "name the interface in the pod's annotation k8s.v1.cni.cncf.io/networks, as NETWORK@NAME",
	Doc: "The interface name in the pod. The default is the name on the host. 1 to 15 bytes, without `/`, `:`, `%` " +
		"or whitespace. Not `lo`, `eth0`, `all` or `default`.",
}, {
	Name: "addresses", Type: List, Min: 1, Max: MaxAddresses, NetworkOnly: staticIPs, Survives: true,
	Chooses: "addresses", WithCNI: useIPAM,
	Doc: "With a network, one [static IP](../usage/fixed-addresses.md#static-ips) per family. Without one, addresses " +
		"with prefix length. Not for a request of several devices.",
}, {
	Name: "routes", Type: List, Min: 1, Max: MaxRoutes, Chooses: "routes",
	WithCNI: "configure routes under ipam in the NetworkAttachmentDefinition",
	Doc:     "[Routes](../configuration/routes-and-eth0.md#routes) with `to`, and optionally `via` and `metric`.",
}, {
	Name: "keepAddresses", Type: Bool, Chooses: "addresses",
	WithCNI: "use a CNI plugin that keeps the addresses, such as amd-host-device",
	Doc: "[Keeps the host's addresses](../configuration/devices/physical-nics.md#keep-the-nics-addresses). Only " +
		"physical NICs. Not with `addresses` or `routes`.",
}, {
	Name: "driver", Type: String, Userspace: true, LeavesNetwork: true,
	Doc: "`vfio-pci`, for [DPDK](../guides/dpdk.md#details-of-dpdk). VFs, and physical NICs with `allowVFIO`. Not " +
		"with `podIfName`, sysctls or `rdma`. On a network, only a class can grant it.",
}, {
	Name: "vhost", Type: Bool, Userspace: true,
	Doc: "Adds `/dev/vhost-net` and `/dev/net/tun`. Only with `driver`, or with `rdma` on a VF.",
}, {
	Name: "rdma", Type: Bool, Userspace: true, LeavesNetwork: true,
	Doc: "Adds the [RDMA device files](../guides/rdma-and-gpus.md#details-of-rdma). Only devices that have an RDMA " +
		"device. On a network, only a class or a parent's `rdma` can grant it.",
}, {
	Name: "rdmaEnv", Type: Bool, NetworkOnly: always, Survives: true,
	Doc: "Sets the [variables of NCCL and UCX](../guides/rdma-and-gpus.md#find-the-devices). Only with `rdma`.",
}, {
	Name: "clock", Type: String, ClassOnly: true,
	Doc: "`Read` or `Steer`, for the [PTP clock](../guides/low-latency.md#the-ptp-clock). Not with `driver` or " +
		"`bond`.",
}, {
	Name: "ipv4Addr", Type: String, NetworkOnly: staticIPs, Survives: true, WithCNI: useIPAM,
	Doc: "One IPv4 item of `addresses`.",
}, {
	Name: "ipv6Addr", Type: String, NetworkOnly: staticIPs, Survives: true, WithCNI: useIPAM,
	Doc: "One IPv6 item of `addresses`.",
}, {
	Name: "mac", Type: String, NetworkOnly: networkDecides,
	WithCNI: "set mac in the pod's annotation k8s.v1.cni.cncf.io/networks",
	Doc: "A unicast [MAC address](../configuration/interface-settings.md#mac-address). Not for ipvlan, or several " +
		"devices that are not one bond.",
}, {
	Name: "cni", Type: Object, Example: "{plugin: macvlan}", NetworkOnly: onlyInPod,
	Doc: "`plugin`, `gateways`, `routes`, `sourceRouting`, `txQueueLength`, `replaceDefaultRoutes` and `before`. The " +
		"converter and the webhook write it to give a pod [what CNI plugins would](../migration/annotations.md). It " +
		"allows inline `addresses` on a network without subnets.",
}, {
	Name: "mtu", Type: Integer, Min: 68, Max: MaxMTU, WithCNI: useTuning,
	Doc: "The MTU in the pod.",
}, {
	Name: "interfaceSysctlIPv4", Type: Object, Example: "{arp_filter: 1}", Sysctls: ifsysctl.IPv4(), WithCNI: useTuning,
	Doc: "IPv4 sysctls and their values.",
}, {
	Name: "interfaceSysctlIPv6", Type: Object, Example: "{accept_ra: 0}", Sysctls: ifsysctl.IPv6(), WithCNI: useTuning,
	Doc: "IPv6 sysctls and their values. On a network, only a class can make addresses random.",
}, {
	Name: "bridgePort", Type: Object, Example: "{isolated: true}", WithCNI: "use the CNI plugin bridge",
	Doc: "[Settings of the port](../configuration/devices/bridges.md). Only bridges.",
}, {
	Name: "bond", Type: Object, Example: "{mode: ActiveBackup}", WithCNI: "use the CNI plugin bond",
	Doc: "[`mode`, `fixedMAC` and `allowSamePF`](../configuration/devices/bonds.md). Not with `driver`, `rdma` or " +
		"`keepAddresses`.",
}}
