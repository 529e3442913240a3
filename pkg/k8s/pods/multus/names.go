// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package multus parses the networks annotation of pods. It also names the labels and annotations by which a
// ResourceClaimTemplate replaces the NetworkAttachmentDefinition of the same namespace and name. The converter writes
// them and the operator reads them.
package multus

const (
	// NetworksAnnotation lists the networks that a pod requests.
	NetworksAnnotation = "k8s.v1.cni.cncf.io/networks"
	// DefaultNetworkAnnotation replaces the primary network of a pod.
	DefaultNetworkAnnotation = "v1.multus-cni.io/default-network"
	// NetworkStatusAnnotation reports the networks that a pod has.
	NetworkStatusAnnotation = "k8s.v1.cni.cncf.io/network-status"
	// NetworkStatusGate is the readiness gate of a pod for which the operator writes that annotation.
	NetworkStatusGate = "networkdriver.cilium.io/network-status"

	// NamePrefix starts the names of the generated templates, and of their entries in a pod's spec.resourceClaims.
	NamePrefix = "multus-"
	// GeneratedLabel marks the generated templates, their claims and their pods. The operator watches no other
	// templates, claims or pods.
	GeneratedLabel = "networkdriver.cilium.io/multus-annotation"

	// AttachmentLabel, with the value "true", lets [NetworksAnnotation] name a template.
	AttachmentLabel = "networkdriver.cilium.io/network-attachment"
	// ResourceNameAnnotation names the device plugin's extended resource that a template replaces.
	ResourceNameAnnotation = "k8s.v1.cni.cncf.io/resourceName"
	// AllNamespacesAnnotation, with the value "true", lets pods of every namespace use a template that names no
	// network or has a static IP or MAC address. A network's namespaceSelector applies in any case.
	AllNamespacesAnnotation = "networkdriver.cilium.io/all-namespaces"
	// IgnoredKeysAnnotation lists the keys of a pod's annotation that a template's CNI plugins ignored: "ips", "mac" or
	// "ips,mac".
	IgnoredKeysAnnotation = "networkdriver.cilium.io/ignored-keys"
	// AddIPsAnnotation, with the value "true", adds a pod's ips to a template's addresses instead of replacing them, as
	// the plugin static does without the capability ips.
	AddIPsAnnotation = "networkdriver.cilium.io/add-ips"
	// PolicyAnnotation on a NetworkAttachmentDefinition gives it a network that enforces policy in the named mode.
	PolicyAnnotation = "networkdriver.cilium.io/policy"
	// AddressOwnerAnnotation on a NetworkAttachmentDefinition sets the addressOwner of its network.
	AddressOwnerAnnotation = "networkdriver.cilium.io/address-owner"
	// BondLinksAnnotation marks the template of a bond. It lists the interface names of the members, separated by
	// commas.
	BondLinksAnnotation = "networkdriver.cilium.io/bond-links"
)

// DefaultPolicyMode is the value of [PolicyAnnotation] that asks for a network, but for no spec.policy.mode.
const DefaultPolicyMode = "Default"
