// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package paths tests that a second network takes no path from a pod.
//
// Network namespaces stand for two nodes, their pods, a LAN and a host behind its router. A seed determines the primary
// network, the pod's second network and the workload's own routing. Every path that carries TCP and UDP without the
// second network must do so with it, except those that the manual lists.
//
// kube-proxy, the leases, the multicast router and the rules of Istio, Tailscale, gluetun and wg-quick are models, and a
// veth stands for a VF. BIRD and keepalived are real. TestServicesWithIPTables and TestServicesWithNFTables in test/e2e
// use the real kube-proxy and DHCP server. With -cilium, the primary network and the Services are the real Cilium's.
package paths
