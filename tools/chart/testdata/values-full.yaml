# Everything that is off by default, and a value for everything that is empty.
networkDriver:
  enabled: true
driverNames: [networkdriver.cilium.io, nics.example.com]
image:
  registry: mirror.example.com/team
  tag: v1.2.3
  pullPolicy: Always
imagePullSecrets:
- name: mirror
debug: true
logFormat: json
agent:
  serviceAccount:
    annotations: {example.com/owner: net}
  kubeletRootDir: /data/kubelet
  nriSocketPath: /run/containerd-nri/nri.sock
  cdiSpecDir: /run/cdi
  gateHook: {hostDir: /usr/libexec/nics}
  netnsPath: /run/netns
  extraConfig:
    k8s-client-qps: 30
    nri-plugin-index: "20"
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
        - matchExpressions:
          - {key: example.com/sriov, operator: Exists}
  resources:
    limits: {memory: 256Mi}
  podAnnotations: {example.com/note: agent}
  podLabels: {example.com/team: net}
  extraEnv:
  - {name: GOMAXPROCS, value: "2"}
operator:
  replicas: 3
  map:
    enabled: true
    groupLabel: example.com/rack
  serviceAccount:
    annotations: {example.com/owner: net}
  extraConfig: {network-driver-write-qps: 5}
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {app.kubernetes.io/component: operator}
  podAnnotations: {example.com/note: operator}
  podLabels: {example.com/team: net}
  extraEnv:
  - {name: GOMAXPROCS, value: "1"}
namesInMetrics: true
networkPolicy:
  enabled: true
multusAnnotations:
  enabled: true
amdHostDevice:
  enabled: true
  cniBinDir: /usr/libexec/cni
prometheus:
  serviceMonitor:
    enabled: true
    labels: {release: prometheus}
  podMonitor:
    enabled: true
    labels: {release: prometheus}
    interval: 1m
  rules:
    enabled: true
    labels: {release: prometheus}
grafana:
  dashboard:
    enabled: true
    annotations: {grafana_folder: Network}
ciliumNodes:
  create: true
