// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package kubernetes embeds the manifests that the agent and the operator need in addition to the CRDs.
package kubernetes

import _ "embed"

// RBAC is the agent's service account with its permissions.
//
//go:embed rbac.yaml
var RBAC []byte

// OperatorRBAC is the operator's service account with its permissions.
//
//go:embed operator-rbac.yaml
var OperatorRBAC []byte

// ViewerRBAC is the ClusterRole for users of the kubectl plugin ndev.
//
//go:embed viewer-rbac.yaml
var ViewerRBAC []byte

// CiliumNodeCRD is the CiliumNode CRD for clusters without Cilium.
//
//go:embed ciliumnode-crd.yaml
var CiliumNodeCRD []byte
