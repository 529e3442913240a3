// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package drift finds out how the links in running pods differ from what the agent gave them. The executor's periodic
// scan asks a [Survey], which reads a pod through packages links and routing. Those know what is right; this package
// knows when to look, and what to make of a difference.
//
// These files decide:
//
//   - survey.go: which pods a scan enters, and what it reports for each device. Start here.
//   - events.go: whether a pod has changed since it was last read, by the events of eventsocket.go.
//   - losses.go: whether a lost address or route is restored or only reported. linkstate.go shows whether the link
//     was down, and shortfall.go words the report.
//   - podreads.go and crowded.go: the limits that keep one pod from holding up the scan.
package drift
