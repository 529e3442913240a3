{{/* SPDX-License-Identifier: Apache-2.0 */}}
{{/* Copyright Authors of the Cilium Network Driver */}}

{{/*
Returns "true" if the chart should create objects. It first fails for a release that would be unsafe. Cilium's chart can
also render these templates; see tools/cilium. The root then has that chart's root under the key Cilium.
*/}}
{{- define "network-driver.enabled" -}}
{{- if not .Cilium }}{{ include "network-driver.refuse" . }}{{ end -}}
{{- if .Values.networkDriver.enabled -}}true{{- end -}}
{{- end -}}

{{/*
Helm deletes the objects that a release had and the new chart lacks. Upgrading Cilium's release with this chart would
therefore remove Cilium. `lookup` finds nothing in `helm template`, so Cilium's usual release name is always refused.
*/}}
{{- define "network-driver.refuse" -}}
{{- $advice := "this chart is a release of its own: helm upgrade --install network-driver <chart> -n kube-system" -}}
{{- if eq .Release.Name "cilium" -}}
{{- fail (printf "release %q: the name is Cilium's own; %s" .Release.Name $advice) -}}
{{- end -}}
{{- range $kind, $names := dict "ConfigMap" (list "cilium-config") "DaemonSet" (list "cilium" "cilium-envoy") "Deployment" (list "cilium-operator" "hubble-relay") -}}
{{- range $name := $names -}}
{{- $object := lookup (ternary "v1" "apps/v1" (eq $kind "ConfigMap")) $kind $.Release.Namespace $name -}}
{{- if $object -}}
{{- if eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $object) $.Release.Name -}}
{{- fail (printf "release %q in namespace %q holds Cilium (%s %s), which this chart would remove; %s" $.Release.Name $.Release.Namespace $kind $name $advice) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $role := lookup "rbac.authorization.k8s.io/v1" "ClusterRole" "" "cilium-network-driver" -}}
{{- if and .Values.networkDriver.enabled (dig "metadata" "labels" "networkdriver.cilium.io/inside" "" $role) -}}
{{- $owner := dig "metadata" "annotations" dict $role -}}
{{- fail (printf "the network driver runs inside Cilium, and two agents cannot share a node. Running pods keep their devices if you switch: run helm upgrade %s <Cilium's chart> -n %s --reset-then-reuse-values --set networkDriver.enabled=false, and then repeat this command with --take-ownership" (get $owner "meta.helm.sh/release-name" | default "cilium") (get $owner "meta.helm.sh/release-namespace" | default "kube-system")) -}}
{{- end -}}
{{- range $namespace := uniq (list .Release.Namespace "kube-system") -}}
{{- $config := lookup "v1" "ConfigMap" $namespace "cilium-config" -}}
{{- if and $.Values.networkDriver.enabled (or (eq (dig "data" "enable-network-driver" "" $config) "true") (eq (dig "data" "enable-cilium-network-driver" "" $config) "true")) -}}
{{- fail (printf "Cilium's own network driver is enabled (ConfigMap %s/cilium-config): two drivers cannot share a node; disable one of them" $namespace) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Returns "true" if the agents should create CiliumNodes. Cilium's own CRD has a label with its schema version. Looking up
kube-system detects whether `lookup` can reach a cluster.
*/}}
{{- define "network-driver.ciliumNodes" -}}
{{- $create := toString .Values.ciliumNodes.create -}}
{{- if not .Values.operator.enabled -}}
{{- else if eq $create "true" -}}
true
{{- else if and (eq $create "auto") (lookup "v1" "Namespace" "" "kube-system") -}}
{{- $crd := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" "ciliumnodes.cilium.io" -}}
{{- if not (dig "metadata" "labels" "io.cilium.k8s.crd.schema.version" "" $crd) -}}true{{- end -}}
{{- end -}}
{{- end -}}

{{/* Returns a non-empty string if Cilium's list of VLANs to pass has 0, which means all. */}}
{{- define "network-driver.ciliumPassesVLANs" -}}
{{- range $namespace := uniq (list .Release.Namespace "kube-system") -}}
{{- $config := lookup "v1" "ConfigMap" $namespace "cilium-config" -}}
{{- if has "0" (regexFindAll "[0-9]+" (dig "data" "vlan-bpf-bypass" "" $config) -1) -}}true{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Returns "true" if a CRD in the cluster is this release's, or if the driver left it there before a switch between Cilium's
release and a separate one. The argument is a list of the root and the CRD.
*/}}
{{- define "network-driver.ownsCRD" -}}
{{- $root := first . -}}
{{- $release := ($root.Cilium | default $root).Release -}}
{{- $labels := dig "metadata" "labels" dict (last .) -}}
{{- $annotations := dig "metadata" "annotations" dict (last .) -}}
{{- if and (eq (get $annotations "meta.helm.sh/release-name") $release.Name) (eq (get $annotations "meta.helm.sh/release-namespace") $release.Namespace) -}}
true
{{- else if and (eq (get $labels "app.kubernetes.io/part-of") "cilium-network-driver") (ne (hasPrefix "networkDriver-" (get $labels "helm.sh/chart")) (not (empty $root.Cilium))) -}}
true
{{- end -}}
{{- end -}}

{{/* Annotations that stop Helm, Argo CD and Flux from deleting a CRD, which would delete all its objects. */}}
{{- define "network-driver.keep" -}}
helm.sh/resource-policy: keep
argocd.argoproj.io/sync-options: Prune=false,Delete=false
argocd.argoproj.io/compare-options: IgnoreExtraneous
kustomize.toolkit.fluxcd.io/prune: disabled
{{- end -}}

{{/* Labels of every object. */}}
{{- define "network-driver.labels" -}}
app.kubernetes.io/name: cilium-network-driver
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/part-of: cilium-network-driver
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_." }}
{{- if .Cilium }}
networkdriver.cilium.io/inside: cilium
{{- end }}
{{- end -}}

{{/* Selector labels of a component's pods. The argument is a dict with the keys component and root. */}}
{{- define "network-driver.selector" -}}
{{- if .root.Cilium -}}
app.kubernetes.io/name: cilium-{{ .component }}
{{- else -}}
app.kubernetes.io/name: cilium-network-driver
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .component }}
{{- end -}}
{{- end -}}

{{/* Labels of a component's objects. */}}
{{- define "network-driver.componentLabels" -}}
{{ include "network-driver.labels" .root }}
app.kubernetes.io/component: {{ .component }}
{{- end -}}

{{/*
A component's image reference. The argument is a dict with the keys image and root. Without a registry, the default
repositories would resolve to a public namespace that belongs to another project, so they get localhost. A repository
that was set to another registry or namespace stays as it is.
*/}}
{{- define "network-driver.image" -}}
{{- $registry := trimSuffix "/" .root.Values.image.registry | default "localhost" -}}
{{- $name := printf "%s/%s" $registry .image.repository -}}
{{- if and (eq $registry "localhost") (contains "/" .image.repository) (not (hasPrefix "cilium/" .image.repository)) -}}
{{- $name = .image.repository -}}
{{- end -}}
{{- if .image.digest -}}
{{- printf "%s@%s" $name .image.digest -}}
{{- else -}}
{{- printf "%s:%s" $name (default .root.Chart.AppVersion .root.Values.image.tag) -}}
{{- end -}}
{{- end -}}

{{/* A container that copies a program to the node before the agent starts. */}}
{{- define "network-driver.installer" -}}
image: {{ include "network-driver.image" (dict "root" . "image" .Values.agent.image) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
command: [/usr/bin/install-cni]
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
resources:
  requests:
    cpu: 10m
    memory: 16Mi
{{- end -}}

{{/* The agent's user name in the API. */}}
{{- define "network-driver.agentUser" -}}
system:serviceaccount:{{ .Release.Namespace }}:{{ .Values.agent.serviceAccount.name }}
{{- end -}}

{{/* The driver's names as a CEL list. */}}
{{- define "network-driver.celDriverNames" -}}
[{{ range $i, $name := .Values.driverNames }}{{ if $i }}, {{ end }}{{ squote $name }}{{ end }}]
{{- end -}}

{{/* A flag's value. Numbers from a values file are floats, which would otherwise be printed as 1e+06. */}}
{{- define "network-driver.flag" -}}
{{- if kindIs "float64" . -}}{{- if eq . (floor .) -}}{{- int64 . -}}{{- else -}}{{- toString . -}}{{- end -}}{{- else -}}{{- toString . -}}{{- end -}}
{{- end -}}

{{/* The agent's flags as a map of strings. */}}
{{- define "network-driver.agentConfig" -}}
{{- $config := dict
  "enable-network-driver" "true"
  "debug" (toString .Values.debug)
  "log-format" .Values.logFormat
  "kubelet-root-dir" .Values.agent.kubeletRootDir
  "nri-socket-path" .Values.agent.nriSocketPath
  "cdi-spec-dir" .Values.agent.cdiSpecDir
  "nri-plugin-index" .Values.agent.nriPluginIndex
  "sysfs-path" "/host/sys"
  "k8s-client-qps" (include "network-driver.flag" .Values.agent.k8sClient.qps)
  "k8s-client-burst" (include "network-driver.flag" .Values.agent.k8sClient.burst)
-}}
{{- if (.Values.agent.networkManagers).enabled -}}
{{- $_ := set $config "host-run-dir" "/host/run" -}}
{{- end -}}
{{- if kindIs "slice" .Values.agent.refusedRuntimeHandlers -}}
{{- $_ := set $config "refused-runtime-handlers" (join "," .Values.agent.refusedRuntimeHandlers) -}}
{{- end -}}
{{- if .Values.agent.talosDefaultDHCPOff -}}
{{- $_ := set $config "talos-default-dhcp-off" "true" -}}
{{- end -}}
{{- if or .Values.agent.ciliumVLANBypass (and (not .Cilium) (include "network-driver.ciliumPassesVLANs" .)) -}}
{{- $_ := set $config "cilium-vlan-bypass" "true" -}}
{{- end -}}
{{- with .Values.clusterCIDRs -}}
{{- $_ := set $config "cluster-cidrs" (join "," .) -}}
{{- end -}}
{{- if .Values.agent.gateHook.enabled -}}
{{- $_ := set $config "gate-hook-path" (printf "%s/networkdriver-hook" .Values.agent.gateHook.hostDir) -}}
{{- end -}}
{{- if .Values.namesInMetrics -}}
{{- $_ := set $config "network-driver-names-in-metrics" "true" -}}
{{- end -}}
{{- if .Values.agent.prometheus.enabled -}}
{{- $_ := set $config "prometheus-serve-addr" (printf ":%v" .Values.agent.prometheus.port) -}}
{{- end -}}
{{- $_ := set $config "auto-create-cilium-node-resource" (include "network-driver.ciliumNodes" . | default "false") -}}
{{- range $flag, $value := .Values.agent.extraConfig -}}
{{- $_ := set $config $flag (include "network-driver.flag" $value) -}}
{{- end -}}
{{- toYaml $config -}}
{{- end -}}

{{/* The operator's flags as a map of strings. */}}
{{- define "network-driver.operatorConfig" -}}
{{- $config := dict
  "enable-network-driver" "true"
  "debug" (toString .Values.debug)
  "log-format" .Values.logFormat
  "k8s-namespace" .Release.Namespace
  "operator-api-serve-addr" (printf ":%v" .Values.operator.healthPort)
  "leader-election-lease-duration" .Values.operator.leaderElection.leaseDuration
  "leader-election-renew-deadline" .Values.operator.leaderElection.renewDeadline
  "leader-election-retry-period" .Values.operator.leaderElection.retryPeriod
  "network-driver-refresh-interval" .Values.operator.refreshInterval
  "network-driver-write-qps" (include "network-driver.flag" .Values.operator.writes.qps)
  "network-driver-write-burst" (include "network-driver.flag" .Values.operator.writes.burst)
-}}
{{- if .Values.namesInMetrics -}}
{{- $_ := set $config "network-driver-names-in-metrics" "true" -}}
{{- end -}}
{{- if .Values.operator.prometheus.enabled -}}
{{- $_ := set $config "prometheus-serve-addr" (printf ":%v" .Values.operator.prometheus.port) -}}
{{- end -}}
{{- if .Values.operator.map.enabled -}}
{{- $_ := set $config "network-driver-map-port" (toString .Values.operator.map.port) -}}
{{- $_ := set $config "network-driver-map-group-label" .Values.operator.map.groupLabel -}}
{{- end -}}
{{- if not (.Values.services).enabled -}}
{{- $_ := set $config "network-driver-services" "false" -}}
{{- end -}}
{{- if (.Values.multusAnnotations).enabled -}}
{{- $_ := set $config "network-driver-webhook-port" (toString .Values.multusAnnotations.port) -}}
{{- with (.Values.multusAnnotations.nads).namespaceSelector -}}
{{- $_ := set $config "network-driver-nad-namespaces" . -}}
{{- $_ := set $config "network-driver-nad-isolation" (toString (dig "namespaceIsolation" true $.Values.multusAnnotations.nads)) -}}
{{- end -}}
{{- if not (dig "podnetinfo" true .Values.multusAnnotations) -}}
{{- $_ := set $config "network-driver-omit-podnetinfo" "true" -}}
{{- end -}}
{{- with .Values.multusAnnotations.multusNamespaces -}}
{{- $_ := set $config "network-driver-multus-namespaces" (join "," .) -}}
{{- end -}}
{{- end -}}
{{- range $flag, $value := .Values.operator.extraConfig -}}
{{- $_ := set $config $flag (include "network-driver.flag" $value) -}}
{{- end -}}
{{- toYaml $config -}}
{{- end -}}

{{/*
The service account token and the CA certificate. Kubernetes would mount them into every container of the pod. This
volume gives them only to the container that needs them.
*/}}
{{- define "network-driver.tokenVolume" -}}
name: kube-api-access
projected:
  sources:
  - serviceAccountToken:
      path: token
      expirationSeconds: 3607
  - configMap:
      name: kube-root-ca.crt
      items:
      - key: ca.crt
        path: ca.crt
  - downwardAPI:
      items:
      - path: namespace
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.namespace
{{- end -}}

{{- define "network-driver.tokenMount" -}}
name: kube-api-access
mountPath: /var/run/secrets/kubernetes.io/serviceaccount
readOnly: true
{{- end -}}

{{/* Snippets that all policies for the agents' writes share. */}}
{{- define "network-driver.agentCondition" }}
  matchConditions:
  - name: is-agent
    expression: request.userInfo.username == '{{ include "network-driver.agentUser" . }}'
{{- end }}

{{- define "network-driver.agentNode" }}
  - name: node
    expression: request.userInfo.extra[?'authentication.kubernetes.io/node-name'][0].orValue('')
  - name: present
    expression: 'request.operation == "DELETE" ? oldObject : object'
{{- end }}

{{- define "network-driver.agentBound" }}
  - expression: variables.node != ''
    message: the network driver's agent has to use a token that is bound to its node
{{- end }}
