{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}

{{/* These parts take from the driver's DaemonSet what Cilium's agent pod lacks. */}}
{{- define "network-driver.inside.pod" -}}
{{- (include "network-driver.inside.template" (list . "templates/agent/_daemonset.yaml") | fromYaml).spec.template.spec | toYaml -}}
{{- end -}}

{{- define "network-driver.inside.podSpec" -}}
{{- if .Values.agent.hostPID }}hostPID: true{{ end -}}
{{- end -}}

{{- define "network-driver.inside.capabilities" -}}
{{- concat (.Cilium.Values.securityContext.capabilities.ciliumAgent | default list) .Values.agent.capabilities | uniq | toYaml -}}
{{- end -}}

{{/* The names of the driver's volumes that Cilium's pod has under other names. */}}
{{- define "network-driver.inside.sharedVolumes" -}}
- bpffs
- config
- kube-api-access
- run
{{- if has (clean .Cilium.Values.daemon.runPath) (list "/run/cilium" "/var/run/cilium") }}
- journal
{{- end }}
{{- if not .Cilium.Values.securityContext.privileged }}
- proc-sys-net
{{- end }}
{{- end -}}

{{/* No mount may fail, because that would stop Cilium. A node without PCI devices has /sys/bus, but nothing below it. */}}
{{- define "network-driver.inside.volumes" -}}
{{- $shared := include "network-driver.inside.sharedVolumes" . | fromYamlArray -}}
{{- range (include "network-driver.inside.pod" . | fromYaml).volumes }}
{{- if not (has .name $shared) }}
- name: network-driver-{{ .name }}
  hostPath:
    path: {{ eq .name "sys-bus-pci" | ternary "/sys/bus" .hostPath.path | quote }}
    type: {{ regexMatch "^/(proc|sys)/" .hostPath.path | ternary "Directory" "DirectoryOrCreate" }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "network-driver.inside.mounts" -}}
{{- $shared := include "network-driver.inside.sharedVolumes" . | fromYamlArray -}}
{{- /* Kubernetes refuses two mounts at one path. */ -}}
{{- $taken := dict -}}
{{- range .Cilium.Values.extraHostPathMounts }}{{ $_ := set $taken (clean .mountPath) true }}{{ end -}}
{{- range .Cilium.Values.extraVolumeMounts }}{{ $_ := set $taken (clean .mountPath) true }}{{ end -}}
{{- range (first (include "network-driver.inside.pod" . | fromYaml).containers).volumeMounts }}
{{- $path := eq .name "sys-bus-pci" | ternary "/host/sys/bus" .mountPath }}
{{- if not (or (has .name $shared) (hasKey $taken (clean $path))) }}
{{- if regexMatch "^/(etc|host|opt|proc|sys|tmp|usr|var|var/lib|var/lib/cilium|opt/cni/bin|(var/)?run(/cilium(/netns)?)?)?$" (clean $path) }}
{{- fail (printf "the network driver's volume %s would hide %s in Cilium's container; under networkDriver.agent, name a directory that only serves that purpose" .name $path) }}
{{- end }}
{{ list (merge (dict "name" (printf "network-driver-%s" .name) "mountPath" $path) .) | toYaml }}
{{- end }}
{{- end }}
{{- end -}}

{{/* These containers never fail, even in an image without the program. The agent reports a missing gate hook. */}}
{{- define "network-driver.inside.initContainers" -}}
{{- $cilium := .Cilium.Values -}}
{{- range (include "network-driver.inside.pod" . | fromYaml).initContainers }}
- name: network-driver-{{ .name }}
  image: {{ include "cilium.image" $cilium.image | quote }}
  imagePullPolicy: {{ $cilium.image.pullPolicy }}
  command: [bash, -c, '"$0" "$@" || echo "Cilium starts without this program."']
  args:
  {{- range concat .command .args }}
  - {{ replace "Helm value " "Helm value networkDriver." . | quote }}
  {{- end }}
  terminationMessagePolicy: FallbackToLogsOnError
  securityContext:
    {{- toYaml .securityContext | nindent 4 }}
    seLinuxOptions: {{ toJson $cilium.securityContext.seLinuxOptions }}
  {{- with $cilium.initResources }}
  resources: {{ toJson . }}
  {{- end }}
  volumeMounts:
  {{- range .volumeMounts }}
  - {name: network-driver-{{ .name }}, mountPath: {{ .mountPath }}}
  {{- end }}
{{- end }}
{{- end -}}
