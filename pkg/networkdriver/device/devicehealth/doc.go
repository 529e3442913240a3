// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package devicehealth determines which devices are unhealthy, and since when. It watches link events and queries each PF. A
// condition counts only after it has lasted for a while, and ends only after it has been absent for a while, so that a
// flapping link disturbs nobody. The result is the table networkdriver-health, from which the agent derives taints,
// claim conditions, reports to kubelet and pod events.
package devicehealth
