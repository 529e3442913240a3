{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of Cilium */ -}}
{{- if include "network-driver.enabled" . }}
# What the agent may do. It reads claims by the names its pods give it and has no right to list or watch them.
# Where a rule is wider than a node, the admission policies hold the agent to its own node.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver
  labels:
    {{- include "network-driver.componentLabels" (dict "root" . "component" "agent") | nindent 4 }}
rules:
# Its own Node, whose addresses and labels it follows, and which owns its ResourceSlices.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch]
{{- if include "network-driver.ciliumNodes" . }}
# Its own node's CiliumNode, which it makes with those labels.
- apiGroups: [cilium.io]
  resources: [ciliumnodes]
  verbs: [list, watch, create, patch]
{{- end }}
# The pods of its own node, for the claims that they have.
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]
# What keeps a pod from its devices, said in the pod's events.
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
# Kubernetes 1.36 and later ask for this right as well, to write the driver's part of a claim's status. It holds for
# claims allocated to the node that the agent's token is bound to.
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims/driver]
  verbs: ["associated-node:patch", "associated-node:update"]
- apiGroups: [resource.k8s.io]
  resources: [resourceslices]
  verbs: [list, watch, create, update, delete]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernodeconfigs]
  verbs: [list, watch]
# The networks that claims name, and the labels of the claims' namespaces, which say who may join.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernetworks]
  verbs: [list]
# The addresses that the node's devices have on networks; one that is reserved is released and taken over by updates.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriveraddresses]
  verbs: [get, list, create, update, delete]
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
  labels:
    {{- include "network-driver.componentLabels" (dict "root" . "component" "agent") | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver
subjects:
- kind: ServiceAccount
  name: {{ .Values.agent.serviceAccount.name | quote }}
  namespace: {{ .Release.Namespace | quote }}
{{- end }}
