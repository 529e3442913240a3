{{/* SPDX-License-Identifier: Apache-2.0 */}}
{{/* Copyright Authors of the Cilium Network Driver */}}

{{/*
A container gets a copy of each mount below its host paths when it starts. Without propagation, that copy outlives the
node's unmount, so a CSI volume is detached before its last writes reach the disk.
*/}}

{{/*
The agent's directories among kubelet's plugins, by the name of their volume. CSI drivers stage their volumes next to
them, so the agent never mounts their parent.
*/}}
{{- define "network-driver.pluginDirs" -}}
{{- $plugins := printf "%s/plugins" .Values.agent.kubeletRootDir -}}
{{- range $i, $name := prepend .Values.driverNames "networkdriver.cilium.io" | uniq }}
kubelet-plugins{{ if $i }}-{{ $i }}{{ end }}: {{ printf "%s/%s" $plugins $name | quote }}
{{- end }}
{{- end -}}

{{/*
Lets the node's unmounts reach a volume, unless the directory's name shows that it has only one purpose. The argument is
a list of the root and the directory. Propagation fails on a node whose mount is private, and that must not stop Cilium.
*/}}
{{- define "network-driver.followUnmounts" -}}
{{- $dedicated := regexMatch "/(nri|cdi|cilium-network-driver[^/]*)$" (clean (last .)) -}}
{{- if not (or $dedicated (first .).Cilium) }}
          mountPropagation: HostToContainer
{{- end -}}
{{- end -}}
