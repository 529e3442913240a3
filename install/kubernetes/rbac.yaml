# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# The agent's permissions. It gets claims by name and cannot list or watch them.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: cilium-network-driver
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver
rules:
# The agent watches its Node's addresses and labels. The Node also owns the ResourceSlices.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch]
# The agent creates its node's CiliumNode with the Node's labels. Omit this rule in a cluster with Cilium.
- apiGroups: [cilium.io]
  resources: [ciliumnodes]
  verbs: [list, watch, create, patch]
# The agent watches its node's pods to find their claims.
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]
# The agent reports in events why a pod does not have its devices.
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims]
  verbs: [get]
- apiGroups: [resource.k8s.io]
  resources: [deviceclasses]
  verbs: [get]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims/status]
  verbs: [patch, update]
# Kubernetes 1.36 and later also require this permission to write device status. It applies only to claims that are
# allocated on the node that the agent's token is bound to.
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims/driver]
  verbs: ["associated-node:patch", "associated-node:update"]
- apiGroups: [resource.k8s.io]
  resources: [resourceslices]
  verbs: [list, watch, create, update, delete]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernodeconfigs]
  verbs: [list, watch]
# The agent reserves the GUIDs of InfiniBand VFs.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverguidblocks]
  verbs: [list, create]
# The agent checks that the driver's CRDs have all fields. It selects them by label, which RBAC cannot express.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [list, watch]
# The agent warns if clusterCIDRs omits an API server.
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  resourceNames: [kubernetes]
  verbs: [get]
# The agent lists networks to find the one that a claim names and to detect conflicts.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernetworks]
  verbs: [list]
# The agent creates and deletes its devices' addresses. It releases and reuses retained addresses by updating them.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriveraddresses]
  verbs: [get, list, watch, create, update, delete]
# The agent watches the address of a Service by name, and writes its status to take it or to give it up.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriveraddresses/status]
  verbs: [update]
# The agent reads its node's prefixes, and requests those of its PFs and parents. Only the operator assigns them.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverprefixsets]
  verbs: [get, create, update]
# A namespace's labels decide which networks its claims may join.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernodeconfigs/status]
  verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver
subjects:
- kind: ServiceAccount
  name: cilium-network-driver
  namespace: kube-system
---
# The agent uses these only where the CRD of MultiNetworkPolicy exists.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-policies-agent
rules:
- apiGroups: [k8s.cni.cncf.io]
  resources: [multi-networkpolicies]
  verbs: [list, watch]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverpeersets]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver-policies-agent
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver-policies-agent
subjects:
- kind: ServiceAccount
  name: cilium-network-driver
  namespace: kube-system
