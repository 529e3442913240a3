{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if and (include "network-driver.enabled" .) .Values.operator.enabled .Values.operator.podDisruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cilium-network-driver-operator
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "network-driver.componentLabels" (dict "root" . "component" "operator") | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.operator.podDisruptionBudget.maxUnavailable }}
  selector:
    matchLabels:
      {{- include "network-driver.selector" (dict "root" . "component" "operator") | nindent 6 }}
{{- end }}
