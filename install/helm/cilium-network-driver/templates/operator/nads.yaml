{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if include "network-driver.enabled" . }}
{{- $nads := default dict (.Values.multusAnnotations).nads }}
{{- $labels := include "network-driver.componentLabels" (dict "root" . "component" "operator") }}
{{- if $nads.installCRD }}
{{- $existing := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" "network-attachment-definitions.k8s.cni.cncf.io" }}
{{- if or (not $existing) (include "network-driver.ownsCRD" (list . $existing)) }}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: network-attachment-definitions.k8s.cni.cncf.io
  annotations:
    {{- include "network-driver.keep" . | nindent 4 }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  group: k8s.cni.cncf.io
  scope: Namespaced
  names:
    kind: NetworkAttachmentDefinition
    plural: network-attachment-definitions
    singular: network-attachment-definition
    shortNames: [nad, net-attach-def]
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            properties:
              config: {type: string, description: The CNI configuration as JSON.}
{{- end }}
{{- end }}
{{- if $nads.namespaceSelector }}
{{- if not .Values.multusAnnotations.enabled }}
{{- fail "multusAnnotations.nads.namespaceSelector needs the webhook; set multusAnnotations.enabled to true" }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-nads
  labels:
    {{- $labels | nindent 4 }}
rules:
- apiGroups: [k8s.cni.cncf.io]
  resources: [network-attachment-definitions]
  verbs: [list, watch]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernetworks]
  verbs: [create, update, delete]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaimtemplates]
  verbs: [get]
# The operator replaces a workload's pod whose NAD changes before the pod starts.
- apiGroups: [""]
  resources: [pods]
  verbs: [delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver-nads
  labels:
    {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver-nads
subjects:
- kind: ServiceAccount
  name: {{ .Values.operator.serviceAccount.name | quote }}
  namespace: {{ .Release.Namespace | quote }}
{{- end }}
{{- end }}
