// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package monitoring tests the chart's dashboard and alerts. The Prometheus engine evaluates each query over series of
// the metrics that the agent and the operator export.
package monitoring
