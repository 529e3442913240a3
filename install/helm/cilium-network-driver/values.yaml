# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# `make golden` generates Documentation/reference/helm-values.md from the comment above each value.

networkDriver:
  # Install the driver. If false, the chart creates no objects.
  enabled: false

cleanup:
  # Run a pod on each node that removes what an uninstalled driver has left. Not with `networkDriver.enabled`, and not
  # inside Cilium.
  enabled: false
  # The PFs whose VFs the cleanup removes, whoever has created them.
  removeVFs: []

# Every `spec.driverName` that the cluster's NodeConfigs use. The admission policies limit the agents to these drivers
# and validate claim parameters for them. An agent can register with kubelet only under these names and
# the default one.
driverNames:
- networkdriver.cilium.io

# Node, pod and Service ranges that stay on eth0, in addition to those that the operator finds.
clusterCIDRs: []

# Export metrics with the names of pods, claims, namespaces and networks. Any pod can then read those names.
namesInMetrics: false

image:
  # Registry and path to put before the image names. With localhost or "", each node must already have the images,
  # unless a `repository` names another registry or namespace.
  registry: localhost
  # Tag of both images. If empty, the chart's appVersion.
  tag: ""
  # Image pull policy: Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent

# Secrets in the release's namespace that hold registry credentials.
imagePullSecrets: []

# Enable debug logging.
debug: false

# Log format: text or json.
logFormat: text

crds:
  # Install the CRDs of the network driver: true, false, or auto, which skips CRDs that
  # something other than Cilium installed. Uninstalling the release keeps them.
  networkDriver: auto

# The operator reads node labels from CiliumNode objects, which Cilium normally creates.
ciliumNodes:
  # Let the agents create CiliumNodes, and install that CRD if it is missing: true, false, or auto, which means true
  # unless Cilium's CRD exists. `helm template` treats auto as false.
  create: auto

admissionPolicies:
  # Reject an agent's writes to the objects of other nodes.
  agents: true
  # Reject claims, claim templates and DeviceClasses that have invalid parameters.
  parameters: true
  # Reject the operator's writes to pods, EndpointSlices, classes and claim templates that it does not manage.
  operator: true
  # Reject writes to ClusterConfigs and NodeConfigs while a foreign CRD would drop their restrictions, and warn of two
  # pools with equal filters.
  # Also warn of a change that can split a network in use.
  configs: true
  # Warn of a Deployment that would run two pods with the same fixed address.
  fixedAddresses: true
  # Reject a new pod that has both nodeName and the limit of a network, because it would run without that network.
  # Warn of a static pod that asks for a network.
  nodeName: true
  # Reject a claim or a pod that requests a network which its namespace may not join, so that it holds no device.
  namespaces: true

# Create OpenShift's SecurityContextConstraints for the agent and the operator.
securityContextConstraints: false

agent:
  image:
    # Name of the agent image.
    repository: cilium/network-driver-agent
    # Digest of the agent image (sha256:...). It overrides the tag.
    digest: ""
  # The agent's ServiceAccount.
  serviceAccount:
    # Create the ServiceAccount. If false, it must already exist.
    create: true
    # Name of the ServiceAccount.
    name: cilium-network-driver
    # Annotations of the ServiceAccount.
    annotations: {}
  # Kubelet's data directory on the nodes.
  kubeletRootDir: /var/lib/kubelet
  # The container runtime's NRI socket on the nodes.
  nriSocketPath: /var/run/nri/nri.sock
  # Directory from which the container runtime reads CDI spec files. A reboot must clear it.
  cdiSpecDir: /var/run/cdi
  gateHook:
    # Install the gate hook, which stops a container from starting in the wrong sandbox while the agent is down. Claims
    # with `driver: vfio-pci` require it.
    enabled: true
    # Dedicated directory for the gate hook on the nodes. It must not be mounted noexec, as /run often is.
    hostDir: /opt/cilium-network-driver
  # Shell patterns of the runtime handlers whose pods get no devices.
  refusedRuntimeHandlers: [runsc*, gvisor*, kata*]
  # Assume `bpf.vlanBypass={0}` where the agent cannot read Cilium's settings. Helm also detects that value.
  ciliumVLANBypass: false
  # Confirm that Talos runs no DHCP on new interfaces. Until then, the agent creates no VFs on Talos.
  talosDefaultDHCPOff: false
  # Two digits that set the agent's order among the runtime's NRI plugins.
  nriPluginIndex: "10"
  # Directory in which the container runtime mounts the pods' network namespaces.
  netnsPath: /var/run/netns
  # Rate limit for the agent's background API requests.
  k8sClient:
    # Average rate of the agent's background API requests, per second.
    qps: 10
    # Burst size for the agent's background API requests.
    burst: 20
  prometheus:
    # Serve the agent's metrics on the node's network.
    enabled: true
    # Host port for the agent's metrics. Cilium's own agent uses 9962.
    port: 9972
  # Additional flags without the dashes, such as `{renew-interfaces: never}`. They override other values.
  extraConfig: {}
  networkManagers:
    # Mount the directories below /run through which the agent keeps network managers off its interfaces.
    enabled: true
  # Share the host's process IDs, so that the agent finds devices in network namespaces that only a process holds.
  hostPID: true
  # Capabilities of the agent's container. SECURITY.md explains each one.
  capabilities: [NET_ADMIN, NET_BROADCAST, NET_RAW, SYS_ADMIN, SYS_PTRACE]
  # AppArmor profile. The runtime's default profile blocks access to other processes' network namespaces.
  appArmorProfile:
    type: Unconfined
  # SELinux labels. Confined containers cannot use the sockets of kubelet and the runtime.
  seLinuxOptions:
    type: spc_t
    level: s0
  # Update strategy of the DaemonSet. maxSurge must be 0, because a node can run only one agent.
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: 1
  # Termination grace period of the agent pods.
  terminationGracePeriodSeconds: 30
  # Priority class of the agent pods.
  priorityClassName: system-node-critical
  # Node selector of the agent pods.
  nodeSelector:
    kubernetes.io/os: linux
  # Affinity of the agent pods.
  affinity: {}
  # Tolerations of the agent pods.
  tolerations:
  - operator: Exists
  # Resource requests and limits of the agent.
  resources:
    requests:
      cpu: 50m
      memory: 80Mi
  # Annotations of the agent pods.
  podAnnotations: {}
  # Labels of the agent pods.
  podLabels: {}
  # Additional environment variables. Set KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT if nodes cannot reach the
  # API server through its Service.
  extraEnv: []

operator:
  # Run the operator. ClusterConfigs and networks need it: without it, the addresses of deleted nodes leak, retained
  # addresses never expire, and networks have no status.
  enabled: true
  image:
    # Name of the operator image.
    repository: cilium/network-driver-operator
    # Digest of the operator image (sha256:...). It overrides the tag.
    digest: ""
  # The operator's ServiceAccount.
  serviceAccount:
    # Create the ServiceAccount. If false, it must already exist.
    create: true
    # Name of the ServiceAccount.
    name: cilium-network-driver-operator
    # Annotations of the ServiceAccount.
    annotations: {}
  # Number of operator pods. One of them is the leader.
  replicas: 2
  # Leader election among the operator pods.
  leaderElection:
    # Time after which another pod replaces an unresponsive leader.
    leaseDuration: 15s
    # Time after which a leader that cannot renew its lease stops writing.
    renewDeadline: 10s
    # Interval between attempts to acquire or renew the lease.
    retryPeriod: 2s
  # Interval for rereading all NodeConfigs, to find changes that a watch missed.
  refreshInterval: 5m
  # Rate limit for the operator's writes of NodeConfigs and statuses.
  writes:
    # Average rate of the operator's writes, per second.
    qps: 50
    # Burst size for the operator's writes.
    burst: 100
  prometheus:
    # Serve the operator's metrics.
    enabled: true
    # Pod port for the operator's metrics.
    port: 9963
  # Run the operator in its node's network, for a control plane that cannot reach the webhook in a pod. Each replica
  # then needs its own node, and ports that Cilium's operator does not use, as in platforms/eks-overlay.yaml.
  hostNetwork: false
  # Pod port for the operator's probes.
  healthPort: 9234
  # A web page that shows all devices and their pods. Open it with kubectl port-forward.
  map:
    # Serve the device map, and allow the operator to read the claims, pods and events that the map shows.
    enabled: false
    # Port of the device map. It listens on the pod's 127.0.0.1, for kubectl port-forward.
    port: 12200
    # Node label by which the device map groups nodes, such as a rack label.
    groupLabel: topology.kubernetes.io/zone
  # Additional flags without the dashes. They override other values.
  extraConfig: {}
  # Update strategy of the Deployment.
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 25%
      maxUnavailable: 50%
  # PodDisruptionBudget that stops node drains from evicting both operator pods at once.
  podDisruptionBudget:
    enabled: true
    maxUnavailable: 1
  # Priority class of the operator pods.
  priorityClassName: system-cluster-critical
  # Node selector of the operator pods.
  nodeSelector:
    kubernetes.io/os: linux
  # Affinity of the operator pods. If empty, they prefer different nodes.
  affinity: {}
  # Tolerations of the operator pods.
  tolerations:
  - key: node-role.kubernetes.io/control-plane
    operator: Exists
    effect: NoSchedule
  - key: node.kubernetes.io/not-ready
    operator: Exists
    effect: NoSchedule
  # Resource requests and limits of the operator. The memory is for 1,000 nodes, and 100 need half of it.
  resources:
    requests:
      cpu: 20m
      memory: 128Mi
  # Annotations of the operator pods.
  podAnnotations: {}
  # Labels of the operator pods.
  podLabels: {}
  # Additional environment variables.
  extraEnv: []

services:
  # Give Services on a second network their endpoints and addresses, and let allocation skip LoadBalancer addresses.
  enabled: true

multusAnnotations:
  # Turn the Multus annotations of pods into claims.
  enabled: false
  # Pod port for the operator's webhook. The control plane must be able to reach it.
  port: 9443
  # Namespaces in which a Multus DaemonSet makes the webhook refuse annotated pods.
  multusNamespaces: [kube-system, openshift-multus]
  # Mount /etc/podnetinfo in pods whose network names a resource. Turn it off if a policy forbids downward API volumes.
  podnetinfo: true
  nads:
    # Label selector of the namespaces whose NetworkAttachmentDefinitions the operator converts, such as nads=live.
    namespaceSelector: ""
    # Restrict such a NAD to its own namespace, unless it is in the namespace default.
    namespaceIsolation: true
    # Install the CRD of NADs, unless the cluster has it from elsewhere. Argo CD and `helm template` cannot check that.
    installCRD: false

networkPolicy:
  # Bring the CRD of MultiNetworkPolicy. Policies are enforced wherever that CRD exists, also without this value.
  enabled: false
  # Let the roles view, edit and admin read or manage the MultiNetworkPolicies of their namespace.
  aggregateToDefaultRoles: false
  # With enabled, install that CRD unless the cluster has it. Argo CD and `helm template` cannot see an
  # existing CRD and would overwrite it, so set this to false there if something else installs that CRD.
  installCRD: true

# The amd-host-device CNI plugin, for clusters that attach NICs through NetworkAttachmentDefinitions.
amdHostDevice:
  # Copy the amd-host-device CNI plugin to each node that has an agent.
  enabled: false
  # Directory for CNI plugins on the nodes.
  cniBinDir: /opt/cni/bin

# Objects for the Prometheus Operator. Enable either ServiceMonitors or PodMonitors.
prometheus:
  serviceMonitor:
    # Create ServiceMonitors and their Services.
    enabled: false
    # Labels by which Prometheus selects the ServiceMonitors.
    labels: {}
    # Scrape interval.
    interval: 30s
  podMonitor:
    # Create PodMonitors.
    enabled: false
    # Labels by which Prometheus selects the PodMonitors.
    labels: {}
    # Scrape interval.
    interval: 30s
  rules:
    # Create a PrometheusRule with alerts. Documentation/troubleshooting/alerts.md has a runbook for each alert.
    enabled: false
    # Labels by which Prometheus selects the PrometheusRule.
    labels: {}
    # The URL under which your copy of the repository has the directory Documentation. It gives each alert a runbook_url.
    runbookBaseURL: ""

# Objects for Grafana's dashboard sidecar.
grafana:
  dashboard:
    # Create a ConfigMap with a Grafana dashboard.
    enabled: false
    # Labels by which Grafana's sidecar selects the ConfigMap.
    labels:
      grafana_dashboard: "1"
    # Annotations of the ConfigMap, for example to choose where Grafana shows the dashboard.
    annotations: {}
