{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if include "network-driver.enabled" . }}
# The agent's flags, one key per flag.
apiVersion: v1
kind: ConfigMap
metadata:
  name: cilium-network-driver-config
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "network-driver.componentLabels" (dict "root" . "component" "agent") | nindent 4 }}
data:
  {{- include "network-driver.agentConfig" . | nindent 2 }}
{{- end }}
