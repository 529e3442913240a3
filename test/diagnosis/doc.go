// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package diagnosis is the catalogue of the reasons for which a pod waits or has no traffic. Its test causes each of
// them, and checks what "kubectl ndev pod" answers.
//
// The API server, the scheduler, the controller manager, the operator, the agent, the gate hook, the plugin and the
// kernel are real. Kubelet and the runtime are a model, and a node is a network namespace whose NIC is a veth.
package diagnosis
