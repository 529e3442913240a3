{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}

{{/*
Renders a part of what the driver adds to Cilium's chart, or nothing if the driver is off. The argument is a list of the
root and the part's name. The part gets the root of the driver's chart, with the values that Cilium decides, and with
Cilium's root under the key Cilium.
*/}}
{{- define "network-driver.inside" -}}
{{- $cilium := first . -}}
{{- if and ($cilium.Values.networkDriver).enabled (not $cilium.Values.preflight.enabled) -}}
{{- include "network-driver.inside.checkSubchart" $cilium -}}
{{- $own := $cilium.Subcharts.networkDriver -}}
{{- $defaults := $own.Files.Get "files/defaults.yaml" | fromYaml -}}
{{- $values := mergeOverwrite (toJson $own.Values | fromJson) (include "network-driver.inside.values" $cilium | fromYaml) -}}
{{- /* A mount that fails stops Cilium. Its own directory for CNI plugins is writable, and allows execution. */ -}}
{{- if eq $values.agent.gateHook.hostDir $defaults.agent.gateHook.hostDir -}}
{{- $parent := ternary $cilium.Values.cni.binPath "/run" $cilium.Values.cni.install -}}
{{- $_ := set $values.agent.gateHook "hostDir" (printf "%s/cilium-network-driver-hook" (clean $parent)) -}}
{{- end -}}
{{- if eq $values.amdHostDevice.cniBinDir $defaults.amdHostDevice.cniBinDir -}}
{{- $_ := set $values.amdHostDevice "cniBinDir" $cilium.Values.cni.binPath -}}
{{- end -}}
{{- $release := dict "Name" $cilium.Release.Name "Service" $cilium.Release.Service "Namespace" (include "cilium.namespace" $cilium) -}}
{{- include (printf "network-driver.inside.%s" (last .)) (dict "Cilium" $cilium "Values" $values "Release" $release
  "Chart" $own.Chart "Files" $own.Files "Capabilities" $cilium.Capabilities) | trim -}}
{{- end -}}
{{- end -}}

{{/* The values of the driver's chart that follow from Cilium's. */}}
{{- define "network-driver.inside.values" -}}
networkDriver: {enabled: true}
ciliumNodes: {create: false}
agent:
  serviceAccount: {name: {{ .Values.serviceAccounts.cilium.name | quote }}, create: false}
  prometheus: {{ pick .Values.prometheus "enabled" "port" | toJson }}
operator:
  enabled: {{ .Values.operator.enabled }}
  serviceAccount: {name: {{ .Values.serviceAccounts.operator.name | quote }}, create: false}
  prometheus: {{ pick .Values.operator.prometheus "enabled" "port" | toJson }}
{{- end -}}

{{/* Renders a template of the driver's chart. The argument is a list of that chart's root and the file's path. */}}
{{- define "network-driver.inside.template" -}}
{{- $root := first . -}}
{{- include (printf "%s/charts/networkDriver/%s" (dir $root.Cilium.Template.BasePath) (last .)) $root -}}
{{- end -}}

{{/*
The driver's objects, without its pods and their configuration. Bindings and policies name service accounts, so they get
names of their own. Under Argo CD, a second installation would otherwise take them from the agents that serve.
*/}}
{{- define "network-driver.inside.objects" -}}
{{- $omitted := list "_NOTES.txt" "_configmap.yaml" "_daemonset.yaml" "_deployment.yaml" "_poddisruptionbudget.yaml" -}}
{{- $names := `(?m)^(kind: (ClusterRoleBinding|RoleBinding|ValidatingAdmissionPolicy\w*)\nmetadata:\n  name|  policyName): \S+` -}}
{{- range .Files.Get "files/templates.txt" | trim | splitList "\n" }}
{{- if not (has (base .) $omitted) }}
---
{{ regexReplaceAll $names (include "network-driver.inside.template" (list $ .)) "${0}-inside" }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The flags of both programs, without those that Cilium has under the same name. */}}
{{- define "network-driver.inside.config" -}}
{{- $flags := merge (include "network-driver.agentConfig" . | fromYaml) (include "network-driver.operatorConfig" . | fromYaml) -}}
{{- range .Cilium.Files.Get "files/network-driver/flags.yaml" | fromYamlArray }}
{{- if and (hasKey $flags .) (not (hasKey ($.Cilium.Values.extraConfig | default dict) .)) }}
{{ pick $flags . | toYaml }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The pods with the driver's images need its pull secrets, also while it is off. The argument is Cilium's root. */}}
{{- define "network-driver.inside.pullSecrets" -}}
{{- concat (.Values.imagePullSecrets | default list) ((.Values.networkDriver).imagePullSecrets | default list) | uniq | toYaml -}}
{{- end -}}

{{/* Cilium's pods read their flags only at startup, and by default nothing restarts them when those change. */}}
{{- define "network-driver.inside.annotations" -}}
networkdriver.cilium.io/config-checksum: {{ include "network-driver.agentConfig" . | sha256sum | quote }}
{{- end -}}

{{- define "network-driver.inside.operatorAnnotations" -}}
networkdriver.cilium.io/config-checksum: {{ include "network-driver.operatorConfig" . | sha256sum | quote }}
{{- end -}}

{{/* Helm's arguments for the pushed chart, or nothing if the release has another chart, such as a wrapper. */}}
{{- define "network-driver.inside.chart" -}}
{{- if .Chart.IsRoot }}{{ .Files.Get "files/network-driver/chart.txt" }}{{ end -}}
{{- end -}}

{{- define "network-driver.inside.upgradeCommand" -}}
helm upgrade {{ .Release.Name }} {{ include "network-driver.inside.chart" . | default "CHART" }} -n {{ .Release.Namespace }} --reset-then-reuse-values --set networkDriver.enabled=true
{{- end -}}

{{- define "network-driver.inside.notes" -}}
{{- range list "versionWarning" "preflightWarning" }}
{{- with include (printf "network-driver.inside.%s" .) $ }}

WARNING: {{ . }}
{{- end }}
{{- end }}
{{- if and (.Values.networkDriver).enabled (not .Values.preflight.enabled) }}

Cilium's pods now include the network driver. The agents publish no devices until you configure them, for example with:

  kubectl ndev create lan --dhcp

Cilium's pods stay Ready if the driver fails. To see the driver's own state, run:

  kubectl -n {{ include "cilium.namespace" . }} exec ds/{{ .Values.name }} -c cilium-agent -- networkdriver-dbg status

WARNING: "cilium upgrade" and any other upgrade to Cilium's own chart remove the driver. Pods with claims then neither
start nor terminate. To change a value, or to bring the driver back, use:

  {{ include "network-driver.inside.upgradeCommand" . }}
{{- end }}
{{- end -}}
