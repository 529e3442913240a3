{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if include "network-driver.enabled" . }}
{{- $pluginDirs := include "network-driver.pluginDirs" . | fromYaml }}
{{- /* With these two, the agent reaches the node's BPF file system through /proc/1/root, also one that is mounted later. */}}
{{- $mountsBPF := not (and .Values.agent.hostPID (has "SYS_PTRACE" .Values.agent.capabilities)) }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: cilium-network-driver
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "network-driver.componentLabels" (dict "root" . "component" "agent") | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "network-driver.selector" (dict "root" . "component" "agent") | nindent 6 }}
  updateStrategy:
    {{- toYaml .Values.agent.updateStrategy | nindent 4 }}
  template:
    metadata:
      labels:
        {{- include "network-driver.selector" (dict "root" . "component" "agent") | nindent 8 }}
        {{- with .Values.agent.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        kubectl.kubernetes.io/default-container: cilium-agent
        # The agent reads its flags only at startup, so a change must replace the pods.
        checksum/config: {{ include "network-driver.agentConfig" . | sha256sum }}
        {{- with .Values.agent.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ .Values.agent.serviceAccount.name | quote }}
      # The token is mounted explicitly below, so that the init containers do not get it.
      automountServiceAccountToken: false
      # The devices start in the host network namespace and return to it.
      hostNetwork: true
      {{- if .Values.agent.hostPID }}
      # The agent reaches unnamed network namespaces through /proc/<pid>/ns/net.
      hostPID: true
      {{- end }}
      priorityClassName: {{ .Values.agent.priorityClassName | quote }}
      terminationGracePeriodSeconds: {{ int64 .Values.agent.terminationGracePeriodSeconds }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.agent.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.agent.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.agent.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        # Root owns sysfs, kubelet's directories and the runtime's socket, and the agent has no capability that
        # bypasses file permissions.
        runAsUser: 0
        runAsGroup: 0
        seccompProfile:
          type: RuntimeDefault
        {{- with .Values.agent.appArmorProfile }}
        appArmorProfile:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- with .Values.agent.seLinuxOptions }}
        seLinuxOptions:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      {{- if or .Values.agent.gateHook.enabled .Values.amdHostDevice.enabled }}
      initContainers:
      {{- if .Values.agent.gateHook.enabled }}
      - name: install-gate-hook
        {{- include "network-driver.installer" . | nindent 8 }}
        args: [--to=/host/gate-hook, --setting=the Helm value agent.gateHook.hostDir, /usr/bin/networkdriver-hook]
        volumeMounts:
        - name: gate-hook
          mountPath: /host/gate-hook
      {{- end }}
      {{- if .Values.amdHostDevice.enabled }}
      - name: install-cni
        {{- include "network-driver.installer" . | nindent 8 }}
        args: [--to=/host/opt/cni/bin, --setting=the Helm value amdHostDevice.cniBinDir, /usr/bin/amd-host-device]
        volumeMounts:
        - name: cni-bin
          mountPath: /host/opt/cni/bin
      {{- end }}
      {{- end }}
      containers:
      - name: cilium-agent
        image: {{ include "network-driver.image" (dict "root" . "image" .Values.agent.image) | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        command: [/usr/bin/cilium-agent]
        args: [--config-dir=/etc/cilium-network-driver]
        env:
        - name: K8S_NODE_NAME
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        {{- with .Values.agent.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if .Values.agent.prometheus.enabled }}
        ports:
        - name: metrics
          containerPort: {{ .Values.agent.prometheus.port }}
          hostPort: {{ .Values.agent.prometheus.port }}
          protocol: TCP
        {{- end }}
        securityContext:
          privileged: false
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
            # NET_ADMIN  to change, move and rename interfaces, and to set the VLANs of VFs
            # NET_BROADCAST to hear of changes in the network namespaces of pods
            # NET_RAW    to announce the addresses that devices get from networks
            # SYS_ADMIN  to enter the network namespaces of pods (setns)
            # SYS_PTRACE to open the namespaces of other users' processes, which also needs hostPID
            add:
              {{- toYaml .Values.agent.capabilities | nindent 14 }}
        # The agent restores its claims at startup, which can take minutes if the API server is slow. This probe waits
        # for a normal start, because kubelet reports each failed probe in a Warning event.
        startupProbe:
          exec:
            command: [/usr/bin/cilium-dbg, status, --liveness, --wait=30s]
          periodSeconds: 3
          timeoutSeconds: 45
          failureThreshold: 10
        # This probe fails when an operation hangs in the kernel and the agent needs a restart.
        livenessProbe:
          exec:
            command: [/usr/bin/cilium-dbg, status, --liveness]
          periodSeconds: 20
          timeoutSeconds: 10
          failureThreshold: 6
        # This probe fails while the node cannot serve claims. Its output gives the reason.
        readinessProbe:
          exec:
            command: [/usr/bin/cilium-dbg, status]
          periodSeconds: 10
          timeoutSeconds: 10
          failureThreshold: 3
        {{- with .Values.agent.resources }}
        resources:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        volumeMounts:
        - {{ include "network-driver.tokenMount" . | nindent 10 | trim }}
        # One file per flag.
        - name: config
          mountPath: /etc/cilium-network-driver
          readOnly: true
        # The agent's sockets for cilium-dbg and the probes.
        - name: run
          mountPath: /var/run/cilium
        # The journal, which outlives the pod but not a reboot. Its path starts with the path of the mount above, so
        # that the runtime mounts it second.
        - name: journal
          mountPath: /var/run/cilium/networkdriver
        # A second copy of the journal, because Cilium's cleanup deletes /run/cilium.
        - name: journal-backup
          mountPath: /run/cilium-network-driver
        # The sockets through which kubelet registers the driver and calls it.
        {{- range $name, $dir := $pluginDirs }}
        - name: {{ $name }}
          mountPath: {{ $dir }}
        {{- end }}
        - name: kubelet-registry
          mountPath: {{ .Values.agent.kubeletRootDir }}/plugins_registry
        # The runtime's NRI socket. Connecting to a socket works through a read-only mount.
        - name: nri
          mountPath: {{ dir .Values.agent.nriSocketPath }}
          {{- include "network-driver.followUnmounts" (list . (dir .Values.agent.nriSocketPath)) }}
          readOnly: true
        # The CDI spec files of claims whose devices are in their pods.
        - name: cdi
          mountPath: {{ .Values.agent.cdiSpecDir }}
          {{- include "network-driver.followUnmounts" (list . .Values.agent.cdiSpecDir) }}
        {{- if .Values.agent.gateHook.enabled }}
        # The gate hook, at its host path. The agent adds the hook to containers only while the file exists.
        - name: gate-hook
          mountPath: {{ .Values.agent.gateHook.hostDir }}
          {{- include "network-driver.followUnmounts" (list . .Values.agent.gateHook.hostDir) }}
          readOnly: true
        {{- end }}
        # The pods' network namespaces. Mount propagation makes those of later pods visible too.
        - name: netns
          mountPath: {{ .Values.agent.netnsPath }}
          mountPropagation: HostToContainer
          readOnly: true
        # The parts of the host's sysfs for PCI devices and interfaces. The agent writes sriov_numvfs, driver_override,
        # and the drivers' bind and unbind files.
        - name: sys-devices
          mountPath: /host/sys/devices
        - name: sys-bus-pci
          mountPath: /host/sys/bus/pci
        - name: sys-class-net
          mountPath: /host/sys/class/net
          readOnly: true
        # The sysctls of the network namespace that the writing thread is in. The agent needs them for settings such as
        # accept_ra, which netlink cannot set.
        - name: proc-sys-net
          mountPath: /host/proc/sys/net
        {{- if $mountsBPF }}
        # The pins that keep the BPF program against AF_XDP attached while the agent is down.
        - name: bpffs
          mountPath: /host/sys/fs/bpf
        {{- end }}
        {{- if (.Values.agent.networkManagers).enabled }}
        # The files that keep network managers off the driver's interfaces, and the managers' state of each interface.
        - name: udev-rules
          mountPath: /host/run/udev/rules.d
        - name: networkd-config
          mountPath: /host/run/systemd/network
        - name: networkd-links
          mountPath: /host/run/systemd/netif/links
          readOnly: true
        - name: networkmanager-devices
          mountPath: /host/run/NetworkManager/devices
          readOnly: true
        {{- end }}
      volumes:
      - {{ include "network-driver.tokenVolume" . | nindent 8 | trim }}
      - name: config
        configMap:
          name: cilium-network-driver-config
      - name: run
        emptyDir:
          medium: Memory
          sizeLimit: 1Mi
      - name: journal
        hostPath:
          path: /run/cilium/networkdriver
          type: DirectoryOrCreate
      - name: journal-backup
        hostPath:
          path: /run/cilium-network-driver
          type: DirectoryOrCreate
      {{- range $name, $dir := $pluginDirs }}
      - name: {{ $name }}
        hostPath:
          path: {{ $dir }}
          type: DirectoryOrCreate
      {{- end }}
      - name: kubelet-registry
        hostPath:
          path: {{ .Values.agent.kubeletRootDir }}/plugins_registry
          type: Directory
      - name: nri
        hostPath:
          path: {{ dir .Values.agent.nriSocketPath }}
          type: DirectoryOrCreate
      - name: cdi
        hostPath:
          path: {{ .Values.agent.cdiSpecDir }}
          type: DirectoryOrCreate
      {{- if .Values.agent.gateHook.enabled }}
      - name: gate-hook
        hostPath:
          path: {{ .Values.agent.gateHook.hostDir }}
          type: DirectoryOrCreate
      {{- end }}
      - name: netns
        hostPath:
          path: {{ .Values.agent.netnsPath }}
          type: DirectoryOrCreate
      - name: sys-devices
        hostPath:
          path: /sys/devices
          type: Directory
      - name: sys-bus-pci
        hostPath:
          path: /sys/bus/pci
          type: Directory
      - name: sys-class-net
        hostPath:
          path: /sys/class/net
          type: Directory
      - name: proc-sys-net
        hostPath:
          path: /proc/sys/net
          type: Directory
      {{- if $mountsBPF }}
      - name: bpffs
        hostPath:
          path: /sys/fs/bpf
          type: Directory
      {{- end }}
      {{- if (.Values.agent.networkManagers).enabled }}
      - name: udev-rules
        hostPath:
          path: /run/udev/rules.d
          type: DirectoryOrCreate
      - name: networkd-config
        hostPath:
          path: /run/systemd/network
          type: DirectoryOrCreate
      - name: networkd-links
        hostPath:
          path: /run/systemd/netif/links
          type: DirectoryOrCreate
      - name: networkmanager-devices
        hostPath:
          path: /run/NetworkManager/devices
          type: DirectoryOrCreate
      {{- end }}
      {{- if .Values.amdHostDevice.enabled }}
      - name: cni-bin
        hostPath:
          path: {{ .Values.amdHostDevice.cniBinDir }}
          type: DirectoryOrCreate
      {{- end }}
{{- end }}
