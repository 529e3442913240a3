// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package v2alpha1 defines the API of the Cilium Network Driver. Each node's agent applies the
// CiliumNetworkDriverNodeConfig named after its node. The operator creates node configs for groups of nodes from
// CiliumNetworkDriverClusterConfigs. Networks and addresses provide IPAM.
//
// The API server validates whatever the CRD schema can express. The Validate methods repeat those rules in Go, for
// objects that were stored under an older schema. "make generate" generates the deepcopy functions and the CRDs in
// ../crds.
//
// +kubebuilder:object:generate=true
// +groupName=cilium.io
package v2alpha1
