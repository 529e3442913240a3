{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if and (include "network-driver.enabled" .) .Values.securityContextConstraints }}
# What the agent's pod needs, and no more.
apiVersion: security.openshift.io/v1
kind: SecurityContextConstraints
metadata:
  name: cilium-network-driver
  labels:
    {{- include "network-driver.componentLabels" (dict "root" . "component" "agent") | nindent 4 }}
users:
- {{ include "network-driver.agentUser" . | quote }}
allowHostDirVolumePlugin: true
allowHostIPC: false
allowHostNetwork: true
allowHostPID: {{ .Values.agent.hostPID }}
allowHostPorts: true
allowPrivilegeEscalation: false
allowPrivilegedContainer: false
allowedCapabilities: {{ toJson .Values.agent.capabilities }}
readOnlyRootFilesystem: true
runAsUser: {type: RunAsAny}
seLinuxContext: {type: RunAsAny}
fsGroup: {type: RunAsAny}
supplementalGroups: {type: RunAsAny}
seccompProfiles: [runtime/default]
volumes: [configMap, downwardAPI, emptyDir, hostPath, projected, secret]
{{- if .Values.operator.enabled }}
---
# The default constraints refuse the operator's fixed user ID.
apiVersion: security.openshift.io/v1
kind: SecurityContextConstraints
metadata:
  name: cilium-network-driver-operator
  labels:
    {{- include "network-driver.componentLabels" (dict "root" . "component" "operator") | nindent 4 }}
users:
- {{ printf "system:serviceaccount:%s:%s" .Release.Namespace .Values.operator.serviceAccount.name | quote }}
allowHostDirVolumePlugin: false
allowHostIPC: false
allowHostNetwork: {{ .Values.operator.hostNetwork | default false }}
allowHostPID: false
allowHostPorts: {{ .Values.operator.hostNetwork | default false }}
allowPrivilegeEscalation: false
allowPrivilegedContainer: false
requiredDropCapabilities: [ALL]
readOnlyRootFilesystem: true
runAsUser: {type: MustRunAsNonRoot}
seLinuxContext: {type: MustRunAs}
fsGroup: {type: RunAsAny}
supplementalGroups: {type: RunAsAny}
seccompProfiles: [runtime/default]
volumes: [configMap, downwardAPI, emptyDir, projected, secret]
{{- end }}
{{- end }}
