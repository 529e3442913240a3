{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if and (include "network-driver.enabled" .) .Values.operator.enabled .Values.operator.map.enabled }}
# The device map needs the same permissions as "kubectl ndev".
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver-map-viewer
  labels:
    {{- include "network-driver.componentLabels" (dict "root" . "component" "operator") | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver-viewer
subjects:
- kind: ServiceAccount
  name: {{ .Values.operator.serviceAccount.name | quote }}
  namespace: {{ .Release.Namespace | quote }}
---
# The device map also watches these resources while someone views it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-map
  labels:
    {{- include "network-driver.componentLabels" (dict "root" . "component" "operator") | nindent 4 }}
rules:
- apiGroups: [resource.k8s.io]
  resources: [resourceslices, resourceclaims]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver-map
  labels:
    {{- include "network-driver.componentLabels" (dict "root" . "component" "operator") | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver-map
subjects:
- kind: ServiceAccount
  name: {{ .Values.operator.serviceAccount.name | quote }}
  namespace: {{ .Release.Namespace | quote }}
{{- end }}
