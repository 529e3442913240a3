{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if and (include "network-driver.enabled" .) .Values.operator.enabled (.Values.services).enabled }}
{{- $labels := include "network-driver.componentLabels" (dict "root" . "component" "operator") }}
# The operator's permissions for Services on a second network, for the addresses of LoadBalancer Services, and for a
# sample of pods that shows whether they use the Nodes' podCIDRs.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-services
  labels:
    {{- $labels | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [services, pods]
  verbs: [list, watch]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch, create, update, delete]
# The operator allocates the address of a Service, and names the pod that may take it.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriveraddresses]
  verbs: [get, create]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriveraddresses/status]
  verbs: [update]
# Some clusters require this permission to make a Service the owner of an EndpointSlice.
- apiGroups: [""]
  resources: [services/finalizers]
  verbs: [update]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver-services
  labels:
    {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver-services
subjects:
- kind: ServiceAccount
  name: {{ .Values.operator.serviceAccount.name | quote }}
  namespace: {{ .Release.Namespace | quote }}
{{- end }}
