{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}

{{/*
Refuses images that lack the driver, or that do not exist. A pushed chart lists its images in a file. Its defaults name
them, so a value that replaces only a part of a name is wrong even if the driver is off.
*/}}
{{- define "network-driver.inside.checkImages" -}}
{{- $built := .Files.Get "files/network-driver/images.yaml" | fromYaml -}}
{{- $on := (.Values.networkDriver).enabled -}}
{{- $cloud := include "cilium.operator.cloud" . -}}
{{- if and $built .Values.operator.enabled (ne $cloud "generic") (or $on (not .Values.operator.image.override)) -}}
{{- fail (printf "these values need Cilium's operator for %s, but only the generic operator was built with the network driver; keep Cilium's own chart, and install the driver as a separate release" $cloud) -}}
{{- end -}}
{{- $used := dict -}}
{{- if .Values.agent }}{{ $_ := set $used "agent" (include "cilium.image" .Values.image) }}{{ end -}}
{{- if .Values.operator.enabled }}{{ $_ := set $used "operator" (include "cilium.operator.image" .) }}{{ end -}}
{{- range $component, $image := $used -}}
{{- $value := eq $component "agent" | ternary "image" "operator.image" -}}
{{- $own := get $built $component -}}
{{- if not $own -}}
{{- if and $on (hasPrefix "quay.io/cilium/" $image) -}}
{{- fail (printf "Cilium's published image %s lacks the network driver; set %s.override to the image that you built from this checkout" $image $value) -}}
{{- end -}}
{{- else if ne $image $own -}}
{{- $tag := regexFind ":[^:]+$" $own -}}
{{- if or $on (contains $tag $image) (hasPrefix (trimSuffix $tag $own | printf "%s:") $image) -}}
{{- fail (printf "the values under %s select %s, but the image with the network driver is %s; save the output of helm get values %s -n %s -o yaml, remove override, repository, suffix, tag and useDigest under %s, and upgrade with --reset-values -f and that file" $value $image $own $.Release.Name $.Release.Namespace $value) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The version of the running Cilium: empty if there is none, and "unknown" if neither its tag nor its label has one. */}}
{{- define "network-driver.inside.runningVersion" -}}
{{- if or (.Values.networkDriver).enabled (.Files.Get "files/network-driver/images.yaml") -}}
{{- with lookup "apps/v1" "DaemonSet" (include "cilium.namespace" .) .Values.name -}}
{{- $tag := (first .spec.template.spec.containers).image | splitList "@" | first | base -}}
{{- $label := dig "metadata" "labels" "helm.sh/chart" "" . -}}
{{- regexFind "[0-9]+[.][0-9]+[.][0-9]+" (printf "%s %s" $tag $label) | default "unknown" -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "network-driver.inside.checkVersion" -}}
{{- $running := include "network-driver.inside.runningVersion" . -}}
{{- if not (or (has $running (list "" "unknown")) (hasPrefix "1.20." $running)) -}}
{{- fail (printf "the cluster runs Cilium %s, and this chart would replace it with %s; change to Cilium 1.20 with its own chart first, or install the network driver as a separate release" $running .Chart.AppVersion) -}}
{{- end -}}
{{- end -}}

{{- define "network-driver.inside.versionWarning" -}}
{{- $running := include "network-driver.inside.runningVersion" . -}}
{{- if not (has $running (list "" .Chart.AppVersion)) -}}
The version of Cilium in the cluster was {{ $running }}, and this chart replaces it with {{ .Chart.AppVersion }}.
{{- end -}}
{{- end -}}

{{/* The preflight shows that each node can pull the next image only if it has that image. */}}
{{- define "network-driver.inside.preflightWarning" -}}
{{- if and .Values.preflight.enabled (or (.Values.networkDriver).enabled (.Files.Get "files/network-driver/images.yaml")) -}}
{{- $pulled := include "cilium.image" .Values.preflight.image -}}
{{- $next := include "cilium.image" .Values.image -}}
{{- if ne $pulled $next -}}
The preflight pulls {{ $pulled }}, which is not the agent's image; set preflight.image.override={{ $next }}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Helm stores a release's chart without its subcharts, and some commands of cilium-cli upgrade with that copy. */}}
{{- define "network-driver.inside.checkSubchart" -}}
{{- if not .Subcharts.networkDriver -}}
{{- fail (printf "this copy of the chart lacks the network driver, because Helm stores no subchart in a release. Nothing has changed. Make the change with Helm: %s --set VALUE. For \"cilium hubble enable\", VALUE is hubble.relay.enabled=true, and for \"cilium clustermesh enable\" it is clustermesh.useAPIServer=true" (include "network-driver.inside.upgradeCommand" .)) -}}
{{- end -}}
{{- end -}}

{{- define "network-driver.inside.checkCluster" -}}
{{- $needed := .Subcharts.networkDriver.Chart.KubeVersion -}}
{{- if not (semverCompare $needed .Capabilities.KubeVersion.Version) -}}
{{- fail (printf "the network driver needs Kubernetes %s, but the cluster has %s; set networkDriver.enabled to false" $needed .Capabilities.KubeVersion.Version) -}}
{{- end -}}
{{- $role := lookup "rbac.authorization.k8s.io/v1" "ClusterRole" "" "cilium-network-driver" -}}
{{- /* The preflight starts no agent, and comes before a switch. */ -}}
{{- if and $role (not .Values.preflight.enabled) (not (dig "metadata" "labels" "networkdriver.cilium.io/inside" "" $role)) -}}
{{- $owner := dig "metadata" "annotations" dict $role -}}
{{- if not (get $owner "meta.helm.sh/release-name") -}}
{{- fail "the network driver is already installed without Helm. Running pods keep their devices if you switch: delete the objects that you have applied, except for the CRDs, and then repeat this command with --take-ownership" -}}
{{- end -}}
{{- fail (printf "the network driver runs as a separate release, and two agents cannot share a node. Running pods keep their devices if you switch: run helm uninstall %s -n %s --wait, and then repeat this command with --take-ownership" (get $owner "meta.helm.sh/release-name") (get $owner "meta.helm.sh/release-namespace")) -}}
{{- end -}}
{{- end -}}

{{/* Refuses values that would have no effect, or that would make the driver fail. */}}
{{- define "network-driver.inside.checkValues" -}}
{{- $values := toJson .Subcharts.networkDriver.Values | fromJson -}}
{{- $defaults := .Subcharts.networkDriver.Files.Get "files/defaults.yaml" | fromYaml -}}
{{- $ignored := list -}}
{{- range $path := .Files.Get "files/network-driver/separate-values.yaml" | fromYamlArray -}}
{{- $set := $values }}{{ $default := $defaults -}}
{{- range splitList "." $path }}{{ $set = get $set . }}{{ $default = get $default . }}{{ end -}}
{{- if ne (toJson $set) (toJson $default) }}{{ $ignored = append $ignored $path }}{{ end -}}
{{- end -}}
{{- $flags := .Files.Get "files/network-driver/flags.yaml" | fromYamlArray -}}
{{- range $component := list "agent" "operator" -}}
{{- range $flag, $_ := dig $component "extraConfig" dict $values -}}
{{- if not (has $flag $flags) }}{{ $ignored = append $ignored (printf "%s.extraConfig.%s" $component $flag) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- if not (or .Values.agent .Values.preflight.enabled) -}}
{{- fail "networkDriver.enabled needs Cilium's agent, in which the driver runs; set agent to true" -}}
{{- end -}}
{{- with $ignored -}}
{{- fail (printf "networkDriver.%s: inside Cilium, the driver runs in Cilium's pods, so these values have no effect; remove them, and use Cilium's own" (join ", networkDriver." .)) -}}
{{- end -}}
{{- with $values.prometheus -}}
{{- if and (or (.serviceMonitor).enabled (.podMonitor).enabled (.rules).enabled) (not $.Values.prometheus.enabled) -}}
{{- fail "networkDriver.prometheus needs the metrics of Cilium's agent, which include the driver's; set prometheus.enabled to true" -}}
{{- end -}}
{{- end -}}
{{- if and ($values.multusAnnotations).enabled .Values.operator.hostNetwork -}}
{{- $port := int $values.multusAnnotations.port -}}
{{- if has $port (list 4240 4244 9234 10250 (int .Values.healthPort) (int .Values.prometheus.port) (int .Values.operator.prometheus.port)) -}}
{{- fail (printf "Cilium's operator is on its node's network, where port %d belongs to Cilium or kubelet; set networkDriver.multusAnnotations.port to a free port that the control plane can reach" $port) -}}
{{- end -}}
{{- end -}}
{{- end -}}
