// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package advice

// knownFixes are the fixes of the agent and the operator that the plugin adopts from a quoted message. A tenant can
// select any of them, so none names an object or lifts a restriction.
var knownFixes = []string{
	// Pods and claims
	"remove hostNetwork or the claim from the pod",
	"remove the pod's runtimeClassName, or use an AllocateOnly pool",
	"remove securityContext.privileged",
	"remove it from securityContext.capabilities.add",
	"name it in securityContext.capabilities.drop",
	"give each pod its own claim with a ResourceClaimTemplate, or make the Deployment delete the old pod " +
		"first (strategy Recreate)",
	"delete the pod to get another device",
	"delete the pod, so that its claim is prepared again",
	"make the pool's filter match it again, or delete the pod to get another device",
	"correct the name or, if they are for another alternative, name its subrequest in their requests field",
	"recreate the pod",
	"delete the pods that use the claim, so that it is allocated again",
	"recreate the pod to apply them",
	"ask an administrator to recreate the pod that holds the file",
	"wait for the next attempt",
	"wait until it has stopped",
	// Addresses
	"delete the pod, and create it again once the NIC has its address on the node",
	"end its name with /address or /mac",
	"choose another address",
	"choose another address, or, if this pod replaces one of its Deployment, give the Deployment the " +
		"strategy Recreate",
	"request another address, or delete that pod",
	"request another address, or restart that virtual machine",
	"wait until the operator releases its addresses",
	"if this lasts, check the agent there",
	"ask an administrator to keep the load balancer's pool and the network's ranges apart",
	"request another address, or ask an administrator to check the agent's log",
	"request another one, or remove it from that host",
	"recreate the pod with another one, or remove it from that host",
	"give the Deployment the strategy Recreate, and remove its rollingUpdate",
	"reserve such addresses for their hosts on the DHCP server, and recreate the pod",
	"run one replica, or remove the fixed address",
	"exclude such addresses from the network, and recreate the pod",
	"check spec.subnets[].nodeSelector",
	"check that one serves this L2 segment and VLAN, and that it has a free address",
	"check that one serves this L2 segment and VLAN, and that it has a free address; a server on the pod's " +
		"own node must listen on a macvlan interface, because the parent NIC does not hear its subinterfaces",
	"add addresses in the StatefulSet's pod template and delete this pod; the first address is for " +
		"replica 0, even if ordinals.start is higher",
	"write one address of each family, or use a StatefulSet",
	"recreate one of the two pods",
	"check the DHCP server",
	"check that a router sends advertisements on this network",
	"check the router's prefixes, and that no earlier pod with this name still runs",
	"use a network without slaac",
	"check the server's log",
	// Routes
	"write preferred: true to use this route instead, or metric: 2000 to add it as a fallback",
	"give this route another metric",
	"choose a next hop that is a router on this link, and not on another interface of the pod",
	"ask an administrator to list the node, pod and Service ranges in the Helm value clusterCIDRs (--cluster-cidrs)",
	"restore that in the pod, or recreate the pod",
	"set it up there, or recreate the pod",
	// The node's path to its pods
	"give it one, or remove the network's spec.reachableFromNode",
	"delete this node's pods in the VLAN and create the VLAN's interface with an address in the node's " +
		"own network configuration, or remove the network's spec.reachableFromNode",
	"give the pod another address",
	"leave the interface in the pod's own",
	// NICs
	"request the CPUs from dra-driver-cpu in the same claim, and match resource.kubernetes.io/numaNode",
	"lower the MTU or, for a VF, ask an administrator to raise that of its PF",
	"ask an administrator to bind the VF to its kernel driver, or to reboot the node",
	"remove vlan from the claim or its network",
	"check the cable and the switch",
	"give the bridge an uplink again; it counts as private only after its last pod is gone",
	"check the cable, the switch, and the kernel's log on the node",
	"enable LACP on its switch port, or use the mode ActiveBackup",
	"lower it, or ask an administrator to raise the parent's",
	"see its claim's Ready condition for the cause",
	"see the NodeConfig's Degraded condition for the cause",
	"check it with kubectl ndev, look for a DeviceTaintRule, or raise links in the NodeConfig",
	// Virtual machines
	"use a port on a Linux bridge, or a VF",
	"restart the virtual machine",
	"restart the virtual machine, unless this migration adds the interface",
	"make the route preferred, or add the route in the guest; for a Multus network, you can also remove " +
		"the virtual machine's pod network, if the operator may get VirtualMachineInstances",
}
