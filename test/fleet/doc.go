// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package fleet measures what many agents and many addresses cost a real API server and the real operator. The agents
// run in this process, with the real code for everything that makes API requests, over fake devices.
//
// The comparison with whereabouts and the benchmark of an idle agent run the agent's real program instead, in network
// namespaces that stand for nodes.
//
// Run the benchmarks with `make bench-fleet`, `make bench-api`, `make bench-peers` and `make bench-idle`.
package fleet
