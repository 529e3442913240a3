{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if include "network-driver.enabled" . }}
{{- if (.Values.networkPolicy).enabled }}
{{- if not .Values.operator.enabled }}
{{- fail "networkPolicy.enabled needs the operator: set operator.enabled=true" }}
{{- end }}
{{- $crd := .Files.Get "files/multinetworkpolicy-crd.yaml" | fromYaml }}
{{- $existing := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" $crd.metadata.name }}
{{- $ours := include "network-driver.ownsCRD" (list . $existing) }}
{{- if and (ne (toString .Values.networkPolicy.installCRD) "false") (or (not $existing) $ours) }}
{{- $_ := set $crd.metadata "annotations" (include "network-driver.keep" . | fromYaml) }}
{{- $_ := set $crd.metadata "labels" (include "network-driver.labels" . | fromYaml) }}
---
{{ toYaml $crd }}
{{- end }}
{{- end }}
{{- if (.Values.networkPolicy).aggregateToDefaultRoles }}
{{- /* Kubernetes adds the rules of view to edit, and those of edit to admin. */}}
{{- range $role, $verbs := dict "view" "get, list, watch" "edit" "create, update, patch, delete, deletecollection" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-policies-{{ $role }}
  labels:
    rbac.authorization.k8s.io/aggregate-to-{{ $role }}: "true"
    {{- include "network-driver.labels" $ | nindent 4 }}
rules:
- apiGroups: [k8s.cni.cncf.io]
  resources: [multi-networkpolicies]
  verbs: [{{ $verbs }}]
{{- end }}
{{- end }}
{{- range $component := ternary (list "agent" "operator") (list "agent") .Values.operator.enabled }}
{{- $labels := include "network-driver.componentLabels" (dict "root" $ "component" $component) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-policies-{{ $component }}
  labels:
    {{- $labels | nindent 4 }}
rules:
- apiGroups: [k8s.cni.cncf.io]
  resources: [multi-networkpolicies]
  verbs: [list, watch]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverpeersets]
{{- if eq $component "agent" }}
  verbs: [get, list, watch]
{{- else }}
  verbs: [get, list, watch, create, update, delete]
- apiGroups: [""]
  resources: [pods, namespaces]
  verbs: [list, watch]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims]
  verbs: [list, watch]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver-policies-{{ $component }}
  labels:
    {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver-policies-{{ $component }}
subjects:
- kind: ServiceAccount
  name: {{ (get $.Values $component).serviceAccount.name | quote }}
  namespace: {{ $.Release.Namespace | quote }}
{{- end }}
{{- end }}
