// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package problem

// ReasonAgentFailed is the reason of an agent inside Cilium's that has stopped, while Cilium keeps running.
const ReasonAgentFailed = "AgentFailed"
