// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package routing gives the links in a pod their addresses, routes and policy rules, and keeps for eth0 what the pod
// had there without them. Package links opens the namespaces, and calls a [Router].
//
// The work has two halves. planFor in routes.go turns one link's configuration into a plan, which needs no kernel, and
// plan.go applies it. After each change, planPrimary in primary.go reads the whole pod and derives the routes and rules
// that follow from all of its links together. The periodic scan repeats that second half.
//
// # The default route
//
// A pod's default route stays on eth0 unless a configuration asks for another one. planFor decides:
//
//   - A plain route to 0.0.0.0/0 or ::/0 goes into the main table with its metric, and fails the attach if the pod
//     has such a route already: routeNetwork in routes.go.
//   - A preferred route takes all traffic except that of the cluster: preferred.go.
//   - With policy routing, the route serves only the link's own addresses: routeNetwork, and gateway.go.
//   - A lease's router and an advertised router answer for their addresses: leaserouter.go and slaac.go.
//   - A converted network gets what its CNI plugins would give it: cni.go, cni_default.go and cni_sbr.go. cilium.go
//     keeps Cilium from overwriting that route.
//
// # What stays on eth0
//
//   - The cluster's ranges: cluster.go and cluster_taken.go.
//   - Replies from the addresses of eth0: replies.go.
//   - The node, which a subinterface cannot reach: node.go.
//   - The ranges of a network's keepOnEth0: kept.go.
//
// # The other files
//
//   - rules.go: the stages of the rules. ruleorder.go and formerrules.go keep the rules in that order.
//   - linkroutes.go: the workload's own routes on a link that has a table.
//   - advertised.go and advertised_routes.go: the routes from router advertisements.
//   - hostaddresses.go: the addresses and routes that a NIC keeps from the host.
//   - readdress.go: a new lease. guest.go: a virtual machine. vrf.go: the table of a VRF.
//   - shortfall.go: what a link lacks of its plan. routedump.go: listing routes at a bounded cost.
package routing
