{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if and (include "network-driver.enabled" .) .Values.operator.enabled }}
# The operator's flags, one key per flag.
apiVersion: v1
kind: ConfigMap
metadata:
  name: cilium-network-driver-operator-config
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "network-driver.componentLabels" (dict "root" . "component" "operator") | nindent 4 }}
data:
  {{- include "network-driver.operatorConfig" . | nindent 2 }}
{{- end }}
