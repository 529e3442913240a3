// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package blueprint

// Reasons of a network's condition ClassReady that the kubectl plugin explains.
const (
	ReasonClassBlocked    = "ClassBlocked"
	ReasonTemplateBlocked = "TemplateBlocked"
	// ReasonNoNamespaces leaves the condition true, because GitOps may create the namespace after the network.
	ReasonNoNamespaces = "NoNamespaces"
)
