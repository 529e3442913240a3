{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if include "network-driver.enabled" . }}
{{- range $component := list "agent" "operator" }}
{{- $values := index $.Values $component }}
{{- /* Cilium's own ServiceMonitor also collects the driver's metrics, and a second monitor would double them. */}}
{{- $isScraped := and $.Cilium (ternary $.Cilium.Values $.Cilium.Values.operator (eq $component "agent")).prometheus.serviceMonitor.enabled }}
{{- if and $values.prometheus.enabled (ne (toString (dig "enabled" true $values)) "false") (not $isScraped) }}
{{- $port := ternary "metrics" "prometheus" (empty $.Cilium) }}
{{- $name := printf "cilium-network-driver-%s" $component }}
{{- $labels := include "network-driver.componentLabels" (dict "root" $ "component" $component) }}
{{- $selector := include "network-driver.selector" (dict "root" $ "component" $component) }}
{{- with $.Values.prometheus.serviceMonitor }}
{{- if .enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-metrics
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  clusterIP: None
  selector:
    {{- $selector | nindent 4 }}
  ports:
  - name: metrics
    port: {{ $values.prometheus.port }}
    targetPort: {{ $port }}
    protocol: TCP
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- $labels | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- ternary $selector (omit (fromYaml $labels) "app.kubernetes.io/version" "helm.sh/chart" | toYaml) (empty $.Cilium) | nindent 6 }}
  endpoints:
  - port: metrics
    interval: {{ .interval }}
    honorLabels: true # keep the namespace and pod labels of the pod that has the device
    relabelings:
    - sourceLabels: [__meta_kubernetes_pod_node_name]
      targetLabel: node
{{- end }}
{{- end }}
{{- with $.Values.prometheus.podMonitor }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- $labels | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
  podMetricsEndpoints:
  - port: {{ $port }}
    interval: {{ .interval }}
    honorLabels: true # keep the namespace and pod labels of the pod that has the device
    relabelings:
    - sourceLabels: [__meta_kubernetes_pod_node_name]
      targetLabel: node
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.prometheus.rules }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: cilium-network-driver
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "network-driver.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- /* These alerts would always fire for a component that exports no metrics. */}}
  {{- $omitted := dict "NetworkDriverNoAgents" (not $.Values.agent.prometheus.enabled)
    "NetworkDriverNoLeader" (not (and $.Values.operator.enabled $.Values.operator.prometheus.enabled)) }}
  {{- $group := first ($.Files.Get "files/monitoring/rules.yaml" | fromYaml).groups }}
  groups:
  - name: {{ $group.name }}
    rules:
    {{- range $rule := $group.rules }}
    {{- if $.Cilium }}
    {{- $_ := set $rule "expr" (replace "cilium-network-driver-agent" "cilium-(network-driver-)?agent" $rule.expr) }}
    {{- end }}
    {{- with $.Values.prometheus.rules.runbookBaseURL }}
    {{- $_ := set $rule.annotations "runbook_url" (printf "%s/%s" (trimSuffix "/" .) $rule.annotations.runbook) }}
    {{- end }}
    {{- if not (get $omitted $rule.alert) }}
    {{- toYaml (list $rule) | nindent 4 }}
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{- with .Values.grafana.dashboard }}
{{- if .enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: cilium-network-driver-dashboard
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "network-driver.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with .annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  cilium-network-driver.json: |
    {{- $.Files.Get "files/monitoring/dashboard.json" | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}
