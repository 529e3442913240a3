{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if and (.Values.cleanup).enabled (not .Cilium) }}
{{- if .Values.networkDriver.enabled }}
{{- fail (printf "cleanup.enabled excludes networkDriver.enabled. To clean the nodes, set networkDriver.enabled=false. To install the driver after a cleanup, first run helm uninstall %s -n %s" .Release.Name .Release.Namespace) }}
{{- end }}
{{- $agent := .Values.agent }}
{{- $image := include "network-driver.image" (dict "root" . "image" $agent.image) }}
{{- $driverNames := prepend .Values.driverNames "networkdriver.cilium.io" | uniq | join "," }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  # The agents' DaemonSet has this name too, so Helm installs neither while the other exists.
  name: cilium-network-driver
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "network-driver.componentLabels" (dict "root" . "component" "cleanup") | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "network-driver.selector" (dict "root" . "component" "cleanup") | nindent 6 }}
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 100%
  template:
    metadata:
      labels:
        {{- include "network-driver.selector" (dict "root" . "component" "cleanup") | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      hostNetwork: true
      # The cleanup looks for the processes of pods that hold a device.
      hostPID: true
      priorityClassName: {{ $agent.priorityClassName | quote }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson $agent.nodeSelector }}
      affinity: {{ toJson $agent.affinity }}
      tolerations: {{ toJson $agent.tolerations }}
      securityContext:
        runAsUser: 0
        runAsGroup: 0
        seccompProfile:
          type: RuntimeDefault
        {{- with $agent.appArmorProfile }}
        appArmorProfile: {{ toJson . }}
        {{- end }}
        {{- with $agent.seLinuxOptions }}
        seLinuxOptions: {{ toJson . }}
        {{- end }}
      initContainers:
      # Kubelet repeats this container until it succeeds, so a ready pod means a clean node.
      - name: cleanup
        image: {{ $image | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        command: [/usr/bin/cilium-agent, cleanup]
        args:
        - {{ printf "--driver-names=%s" $driverNames | quote }}
        - --kubelet-root-dir=/host/kubelet
        - --cdi-spec-dir=/host/cdi
        - --host-run-dir=/host/run
        - --journal-backup-dir=/host/run/cilium-network-driver
        {{- if $agent.gateHook.enabled }}
        - {{ printf "--gate-hook-path=/host/gate-hook/%s/networkdriver-hook" (base $agent.gateHook.hostDir) | quote }}
        {{- end }}
        {{- with get $agent.extraConfig "renew-interfaces" }}
        - {{ printf "--renew-interfaces=%s" . | quote }}
        {{- end }}
        {{- with .Values.cleanup.removeVFs }}
        - {{ printf "--remove-vfs=%s" (join "," .) | quote }}
        {{- end }}
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
            add: {{ toJson $agent.capabilities }}
        resources: {{ toJson $agent.resources }}
        # A mount point cannot be removed, so this container mounts the parents of the driver's directories. Those
        # have other programs' mounts, such as CSI volumes, which it must not keep alive.
        volumeMounts:
        - {name: run-cilium, mountPath: /run/cilium, mountPropagation: HostToContainer}
        - {name: run, mountPath: /host/run, mountPropagation: HostToContainer}
        - {name: kubelet-plugins, mountPath: /host/kubelet/plugins, mountPropagation: HostToContainer}
        - {name: kubelet-registry, mountPath: /host/kubelet/plugins_registry}
        - {name: cdi, mountPath: /host/cdi, mountPropagation: HostToContainer}
        {{- if $agent.gateHook.enabled }}
        - {name: gate-hook, mountPath: /host/gate-hook, mountPropagation: HostToContainer}
        {{- end }}
        - {name: netns, mountPath: {{ $agent.netnsPath | quote }}, mountPropagation: HostToContainer, readOnly: true}
        - {name: sys, mountPath: /host/sys}
        - {name: proc-sys-net, mountPath: /host/proc/sys/net}
      containers:
      # Kubelet cannot finish the deletion of a pod with a claim until a driver answers.
      - name: confirm
        image: {{ $image | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        command: [/usr/bin/cilium-agent, cleanup, confirm]
        args:
        - {{ printf "--driver-names=%s" $driverNames | quote }}
        - {{ printf "--kubelet-root-dir=%s" $agent.kubeletRootDir | quote }}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        resources: {{ toJson $agent.resources }}
        volumeMounts:
        - {name: kubelet-registry, mountPath: {{ printf "%s/plugins_registry" $agent.kubeletRootDir | quote }}}
      volumes:
      {{- $paths := dict
        "run-cilium" "/run/cilium"
        "run" "/run"
        "kubelet-plugins" (printf "%s/plugins" $agent.kubeletRootDir)
        "kubelet-registry" (printf "%s/plugins_registry" $agent.kubeletRootDir)
        "cdi" $agent.cdiSpecDir
        "netns" $agent.netnsPath
        "sys" "/sys"
        "proc-sys-net" "/proc/sys/net"
      }}
      {{- if $agent.gateHook.enabled }}
      {{- $_ := set $paths "gate-hook" (dir (clean $agent.gateHook.hostDir)) }}
      {{- end }}
      {{- range $name, $path := $paths }}
      - name: {{ $name }}
        hostPath: {path: {{ $path | quote }}, type: DirectoryOrCreate}
      {{- end }}
{{- end }}
