// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package links moves links between the network namespaces of the host and of pods, and configures them there.
//
// Package [nic] identifies links and returns them to the host. This package adds what the driver's pods need. One
// request moves a link into a pod and sets its name, MTU and MAC address, and bringUp configures the rest. It leaves
// addresses, routes and rules to package [routing]. Package drift checks the result later.
//
// After any failure, the link is back on the host in its original state, or the error reports that it is not.
//
// The host's XDP programs are detached before the move, so that they do not run in a pod. They are not restored.
//
// These files decide:
//
//   - attach.go: the move into a pod, and the order of the steps after it. Start here.
//   - detach.go: the return to the host. rename.go restores the names that were taken there in the meantime.
//   - deferred.go: a link that is created inside its pod. rdma.go: the RDMA device that moves with a link.
//   - link.go, offload.go and tune.go: the settings of a link and of its card.
//   - sysctl.go: the sysctls of an interface. sysctl_defaults.go, feeds.go and slaac.go add those that nobody has set,
//     and sysctl_all.go makes them take effect.
//   - bond.go and vrf.go: the masters that links join, through master.go. steer.go chooses a bond's members.
//   - readdress.go and routes.go: the calls that change the addresses and routes of an attached link.
//   - locate.go and describe.go: where a link is, and which of its addresses are reported.
//   - announce.go: the frames that tell a link's neighbours of its addresses.
//   - temporary.go: the namespaces in which a link gets its addresses before its pod has a sandbox.
package links
