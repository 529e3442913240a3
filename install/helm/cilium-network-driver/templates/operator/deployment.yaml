{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if and (include "network-driver.enabled" .) .Values.operator.enabled }}
{{- $webhookPort := and (.Values.multusAnnotations).enabled .Values.multusAnnotations.port }}
{{- if .Values.operator.hostNetwork }}
{{- $owners := dict "9234" "Cilium's operator" "9963" "Cilium's operator" "10250" "kubelet" }}
{{- if .Values.agent.prometheus.enabled }}
{{- $_ := set $owners (toString .Values.agent.prometheus.port) "the driver's agent" }}
{{- end }}
{{- $ports := dict "operator.healthPort" .Values.operator.healthPort "multusAnnotations.port" $webhookPort
  "operator.prometheus.port" (and .Values.operator.prometheus.enabled .Values.operator.prometheus.port) }}
{{- range $name, $port := $ports }}
{{- with get $owners (toString $port) }}
{{- fail (printf "with operator.hostNetwork, port %v belongs to %s; set %s to a free port, as in platforms/eks-overlay.yaml" $port . $name) }}
{{- end }}
{{- end }}
{{- if .Values.operator.map.enabled }}
{{- fail "with operator.hostNetwork, every process on the node could read the device map; set operator.map.enabled to false" }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cilium-network-driver-operator
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "network-driver.componentLabels" (dict "root" . "component" "operator") | nindent 4 }}
spec:
  replicas: {{ .Values.operator.replicas }}
  selector:
    matchLabels:
      {{- include "network-driver.selector" (dict "root" . "component" "operator") | nindent 6 }}
  strategy:
    {{- toYaml .Values.operator.updateStrategy | nindent 4 }}
  template:
    metadata:
      labels:
        {{- include "network-driver.selector" (dict "root" . "component" "operator") | nindent 8 }}
        {{- with .Values.operator.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        kubectl.kubernetes.io/default-container: cilium-operator
        checksum/config: {{ include "network-driver.operatorConfig" . | sha256sum }}
        {{- with .Values.operator.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ .Values.operator.serviceAccount.name | quote }}
      automountServiceAccountToken: false
      {{- if .Values.operator.hostNetwork }}
      hostNetwork: true
      {{- end }}
      priorityClassName: {{ .Values.operator.priorityClassName | quote }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.operator.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- if .Values.operator.affinity }}
        {{- toYaml .Values.operator.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "network-driver.selector" (dict "root" . "component" "operator") | nindent 18 }}
        {{- end }}
      {{- with .Values.operator.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: cilium-operator
        image: {{ include "network-driver.image" (dict "root" . "image" .Values.operator.image) | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        command: [/usr/bin/cilium-operator]
        args: [--config-dir=/etc/cilium-network-driver]
        {{- with .Values.operator.extraEnv }}
        env:
        {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        - name: health
          containerPort: {{ .Values.operator.healthPort }}
          protocol: TCP
        {{- if .Values.operator.prometheus.enabled }}
        - name: metrics
          containerPort: {{ .Values.operator.prometheus.port }}
          protocol: TCP
        {{- end }}
        {{- if and .Values.operator.hostNetwork $webhookPort }}
        # The scheduler keeps the pod off a node on which another pod has this port.
        - name: webhook
          containerPort: {{ $webhookPort }}
          protocol: TCP
        {{- end }}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        startupProbe:
          httpGet:
            path: /healthz
            port: health
          periodSeconds: 2
          timeoutSeconds: 5
          failureThreshold: 60
        livenessProbe:
          httpGet:
            path: /healthz
            port: health
          periodSeconds: 20
          timeoutSeconds: 10
          failureThreshold: 6
        readinessProbe:
          httpGet:
            path: /readyz
            port: health
          periodSeconds: 10
          timeoutSeconds: 10
          failureThreshold: 3
        {{- with .Values.operator.resources }}
        resources:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        volumeMounts:
        - {{ include "network-driver.tokenMount" . | nindent 10 | trim }}
        # One file per flag.
        - name: config
          mountPath: /etc/cilium-network-driver
          readOnly: true
        # The operator's sockets for cilium-dbg.
        - name: run
          mountPath: /var/run/cilium
      volumes:
      - {{ include "network-driver.tokenVolume" . | nindent 8 | trim }}
      - name: config
        configMap:
          name: cilium-network-driver-operator-config
      - name: run
        emptyDir:
          medium: Memory
          sizeLimit: 1Mi
{{- end }}
