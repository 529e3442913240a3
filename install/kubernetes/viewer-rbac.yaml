# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Read-only permissions for using "kubectl ndev" across the cluster. Bind them to your users:
#   kubectl create clusterrolebinding ndev --clusterrole=cilium-network-driver-viewer --group=GROUP
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-viewer
rules:
# The list of devices and their claims.
- apiGroups: [resource.k8s.io]
  resources: [resourceslices]
  verbs: [list]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims]
  verbs: [get, list]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernodeconfigs, ciliumnetworkdrivernetworks, ciliumnetworkdriveraddresses]
  verbs: [get, list]
- apiGroups: [k8s.cni.cncf.io]
  resources: [multi-networkpolicies]
  verbs: [list]
# The diagnosis of a pod: its requests, the nodes that can meet them, and its events.
- apiGroups: [resource.k8s.io]
  resources: [resourceclaimtemplates, deviceclasses]
  verbs: [get, list]
- apiGroups: [resource.k8s.io]
  resources: [devicetaintrules]
  verbs: [list]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverclusterconfigs]
  verbs: [list]
# The status also finds the pods that wait without a claim, and the pods of the agents and the operator.
- apiGroups: [""]
  resources: [pods, namespaces]
  verbs: [get, list]
- apiGroups: [""]
  resources: [events, nodes]
  verbs: [list]
# The plugin warns of a foreign CRD, under which no status can report that.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [list]
