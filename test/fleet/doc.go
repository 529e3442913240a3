// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package fleet measures what many agents and many addresses cost a real API server and the real operator. The agents
// run in this process, with the real code for everything that makes API requests, over fake devices.
//
// Run the benchmarks with `make bench-fleet` and `make bench-api`.
package fleet
