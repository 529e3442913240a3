// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package multus parses the networks annotation of pods. It also names the labels and annotations by which a
// ResourceClaimTemplate replaces the NetworkAttachmentDefinition of the same namespace and name. The converter writes
// them and the operator reads them.
package multus

const (
	// NetworksAnnotation lists the networks that a pod requests.
	NetworksAnnotation = "k8s.v1.cni.cncf.io/networks"
	// NetworkStatusAnnotation reports the networks that a pod has.
	NetworkStatusAnnotation = "k8s.v1.cni.cncf.io/network-status"

	// AttachmentLabel, with the value "true", lets [NetworksAnnotation] name a template.
	AttachmentLabel = "networkdriver.cilium.io/network-attachment"
	// ResourceNameAnnotation names the device plugin's extended resource that a template replaces.
	ResourceNameAnnotation = "k8s.v1.cni.cncf.io/resourceName"
	// AllNamespacesAnnotation, with the value "true", lets pods of every namespace use a template that names no
	// network or has a static IP or MAC address. A network's namespaceSelector applies in any case.
	AllNamespacesAnnotation = "networkdriver.cilium.io/all-namespaces"
	// BondLinksAnnotation marks the template of a bond. It lists the interface names of the members, separated by
	// commas.
	BondLinksAnnotation = "networkdriver.cilium.io/bond-links"
)
