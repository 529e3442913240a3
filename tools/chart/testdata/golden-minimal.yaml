---
# The agent's flags, one key per flag.
apiVersion: v1
kind: ConfigMap
metadata:
  name: cilium-network-driver-config
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
data:
  auto-create-cilium-node-resource: "false"
  cdi-spec-dir: /var/run/cdi
  debug: "false"
  enable-network-driver: "true"
  host-run-dir: /host/run
  k8s-client-burst: "20"
  k8s-client-qps: "10"
  kubelet-root-dir: /var/lib/kubelet
  log-format: text
  nri-plugin-index: "10"
  nri-socket-path: /var/run/nri/nri.sock
  refused-runtime-handlers: runsc*,gvisor*,kata*
  sysfs-path: /host/sys
---
# The agent's permissions. It gets claims by name and cannot list or watch them.
# RBAC cannot distinguish nodes, so the admission policies limit the agent's writes to its own node.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
rules:
# The agent watches its Node's addresses and labels. The Node also owns the ResourceSlices.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch]
# The agent watches its node's pods to find their claims.
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]
# The agent reports in events why a pod does not have its devices.
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims]
  verbs: [get]
- apiGroups: [resource.k8s.io]
  resources: [deviceclasses]
  verbs: [get]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims/status]
  verbs: [patch, update]
# Kubernetes 1.36 and later also require this permission to write device status. It applies only to claims that are
# allocated on the node that the agent's token is bound to.
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims/driver]
  verbs: ["associated-node:patch", "associated-node:update"]
- apiGroups: [resource.k8s.io]
  resources: [resourceslices]
  verbs: [list, watch, create, update, delete]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernodeconfigs]
  verbs: [list, watch]
# The agent reserves the GUIDs of InfiniBand VFs.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverguidblocks]
  verbs: [list, create]
# The agent checks that the driver's CRDs have all fields. It selects them by label, which RBAC cannot express.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [list, watch]
# The agent warns if clusterCIDRs omits an API server.
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  resourceNames: [kubernetes]
  verbs: [get]
# The agent lists networks to find the one that a claim names and to detect conflicts.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernetworks]
  verbs: [list]
# The agent creates and deletes its devices' addresses. It releases and reuses retained addresses by updating them.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriveraddresses]
  verbs: [get, list, watch, create, update, delete]
# The agent watches the address of a Service by name, and writes its status to take it or to give it up.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriveraddresses/status]
  verbs: [update]
# The agent reads its node's prefixes, and requests those of its PFs and parents. Only the operator assigns them.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverprefixsets]
  verbs: [get, create, update]
# A namespace's labels decide which networks its claims may join.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernodeconfigs/status]
  verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-policies-agent
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
rules:
- apiGroups: [k8s.cni.cncf.io]
  resources: [multi-networkpolicies]
  verbs: [list, watch]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverpeersets]
  verbs: [get, list, watch]
---
# Read-only permissions for using "kubectl ndev" across the cluster. Bind them to your users:
#   kubectl create clusterrolebinding ndev --clusterrole=cilium-network-driver-viewer --group=GROUP
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-viewer
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: viewer
rules:
# The list of devices and their claims.
- apiGroups: [resource.k8s.io]
  resources: [resourceslices]
  verbs: [list]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims]
  verbs: [get, list]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernodeconfigs, ciliumnetworkdrivernetworks, ciliumnetworkdriveraddresses]
  verbs: [get, list]
- apiGroups: [k8s.cni.cncf.io]
  resources: [multi-networkpolicies]
  verbs: [list]
# The diagnosis of a pod: its requests, the nodes that can meet them, and its events.
- apiGroups: [resource.k8s.io]
  resources: [resourceclaimtemplates, deviceclasses]
  verbs: [get, list]
- apiGroups: [resource.k8s.io]
  resources: [devicetaintrules]
  verbs: [list]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverclusterconfigs]
  verbs: [list]
# The status also finds the pods that wait without a claim, and the pods of the agents and the operator.
- apiGroups: [""]
  resources: [pods, namespaces]
  verbs: [get, list]
- apiGroups: [""]
  resources: [events, nodes]
  verbs: [list]
# The plugin warns of a foreign CRD, under which no status can report that.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver
subjects:
- kind: ServiceAccount
  name: "nics"
  namespace: "kube-system"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver-policies-agent
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver-policies-agent
subjects:
- kind: ServiceAccount
  name: "nics"
  namespace: "kube-system"
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: cilium-network-driver
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: cilium-network-driver
      app.kubernetes.io/instance: "network-driver"
      app.kubernetes.io/component: agent
  updateStrategy:
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: 1
    type: RollingUpdate
  template:
    metadata:
      labels:
        app.kubernetes.io/name: cilium-network-driver
        app.kubernetes.io/instance: "network-driver"
        app.kubernetes.io/component: agent
      annotations:
        kubectl.kubernetes.io/default-container: cilium-agent
        # The agent reads its flags only at startup, so a change must replace the pods.
        checksum/config: 99b122ffca646eca0b94a0765e4f386af610f0d385e023ce50ca20b7d332be41
    spec:
      serviceAccountName: "nics"
      # The token is mounted explicitly below, so that the init containers do not get it.
      automountServiceAccountToken: false
      # The devices start in the host network namespace and return to it.
      hostNetwork: true
      priorityClassName: "system-node-critical"
      terminationGracePeriodSeconds: 30
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
        - operator: Exists
      securityContext:
        # Root owns sysfs, kubelet's directories and the runtime's socket, and the agent has no capability that
        # bypasses file permissions.
        runAsUser: 0
        runAsGroup: 0
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: cilium-agent
        image: "localhost/cilium/network-driver-agent:0.14.0-dev"
        imagePullPolicy: IfNotPresent
        command: [/usr/bin/cilium-agent]
        args: [--config-dir=/etc/cilium-network-driver]
        env:
        - name: K8S_NODE_NAME
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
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
              - NET_ADMIN
              - SYS_ADMIN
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
        resources:
          requests:
            cpu: 50m
            memory: 80Mi
        volumeMounts:
        - name: kube-api-access
          mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          readOnly: true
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
        - name: kubelet-plugins
          mountPath: /var/lib/kubelet/plugins/networkdriver.cilium.io
        - name: kubelet-registry
          mountPath: /var/lib/kubelet/plugins_registry
        # The runtime's NRI socket. Connecting to a socket works through a read-only mount.
        - name: nri
          mountPath: /var/run/nri
          readOnly: true
        # The CDI spec files of claims whose devices are in their pods.
        - name: cdi
          mountPath: /var/run/cdi
        # The pods' network namespaces. Mount propagation makes those of later pods visible too.
        - name: netns
          mountPath: /var/run/netns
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
        # The pins that keep the BPF program against AF_XDP attached while the agent is down.
        - name: bpffs
          mountPath: /host/sys/fs/bpf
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
      volumes:
      - name: kube-api-access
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
      - name: kubelet-plugins
        hostPath:
          path: /var/lib/kubelet/plugins/networkdriver.cilium.io
          type: DirectoryOrCreate
      - name: kubelet-registry
        hostPath:
          path: /var/lib/kubelet/plugins_registry
          type: Directory
      - name: nri
        hostPath:
          path: /var/run/nri
          type: DirectoryOrCreate
      - name: cdi
        hostPath:
          path: /var/run/cdi
          type: DirectoryOrCreate
      - name: netns
        hostPath:
          path: /var/run/netns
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
      - name: bpffs
        hostPath:
          path: /sys/fs/bpf
          type: Directory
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
---
# Under a foreign CRD, any write would permanently drop the restrictions of a config's pools. The driver's CRDs have a
# default for the field claims, so a pool lacks that field only under a foreign CRD.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-configs
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [cilium.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources:
      - ciliumnetworkdriverclusterconfigs
      - ciliumnetworkdriverclusterconfigs/status
      - ciliumnetworkdrivernodeconfigs
      - ciliumnetworkdrivernodeconfigs/status
  validations:
  - expression: dyn(object).?spec.?pools.or(dyn(object).?spec.?spec.?pools).orValue([]).all(p, has(p.claims))
    message: >-
      the CRD is not the network driver's, so this write would drop the pools' restrictions; repair it with:
      helm upgrade network-driver CHART -n kube-system --reset-then-reuse-values
      --set crds.networkDriver=true --take-ownership --server-side=true --force-conflicts
      (with Helm 3, omit the last two flags)
---
# Running pods keep their settings and stay ready, so nothing else shows that a change has split their network.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-network-changes
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [cilium.io]
      apiVersions: [v2alpha1]
      operations: [UPDATE]
      resources: [ciliumnetworkdrivernetworks]
  matchConditions:
  # The status counts only the pods that have an address from a subnet.
  - name: may-be-in-use
    expression: >-
      oldObject.?status.?claims.orValue(0) > 0 || oldObject.?status.?usedAddresses.orValue(0) > 0 ||
      size(oldObject.spec.?subnets.orValue([])) == 0
  variables:
  - name: old
    expression: dyn(oldObject.spec)
  - name: next
    expression: dyn(object.spec)
  - name: devices
    expression: >-
      [variables.old, variables.next].map(s, !has(s.device) ? '' :
      (['macvlan', 'ipvlan', 'bridge', 'sriov', 'nic'].filter(kind, s.device[?kind].hasValue()).
      map(kind, kind + ' ' + s.device[kind].?ifName.orValue('')) + ['macvlan default'])[0])
  - name: changed
    expression: >-
      (variables.old.?vlan.orValue(0) == variables.next.?vlan.orValue(0) &&
      variables.old.?vlanProtocol.orValue('802.1Q') == variables.next.?vlanProtocol.orValue('802.1Q') ? [] : ['VLAN']) +
      (variables.old.?rails.orValue([]).all(a, variables.next.?rails.orValue([]).exists(b, a.pool == b.pool &&
      a.?vlan.orValue(0) == b.?vlan.orValue(0))) ? [] : ['rail']) +
      (variables.old.?mtu.orValue(0) == variables.next.?mtu.orValue(0) ? [] : ['MTU']) +
      (variables.old.?subnets.orValue([]).all(a, variables.next.?subnets.orValue([]).exists(b, a.cidr == b.cidr)) ?
      [] : ['subnet']) +
      (variables.old.?pools.orValue([]).all(p, p in variables.next.?pools.orValue([])) ? [] : ['pool']) +
      (variables.devices[0] in ['', variables.devices[1]] ? [] : ['device'])
  validations:
  - expression: size(variables.changed) == 0
    messageExpression: >-
      'this is only a warning, and the change is accepted: any running pods keep their ' +
      variables.changed.join(' and ') + ', so they may not reach new pods; ' +
      '"kubectl ndev describe ' + object.metadata.name + ' -A" lists them, and says which could not start again'
---
# A deletion must not be blocked, because a GitOps tool prunes a network together with its pods.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-network-deletions
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [cilium.io]
      apiVersions: [v2alpha1]
      operations: [DELETE]
      resources: [ciliumnetworkdrivernetworks]
  validations:
  # The status counts only the pods that have an address from a subnet.
  - expression: oldObject.?status.?claims.orValue(0) == 0 && size(oldObject.spec.?subnets.orValue([])) > 0
    messageExpression: >-
      'this is only a warning, and the network is deleted: any running pods keep their devices, but cannot start ' +
      'again until you create the network ' + oldObject.metadata.name + ' again; "kubectl ndev status" names them'
---
# A device is in one pool only, so the second of two pools with equal filters stays empty. That is easy to write when
# merging two printed configs.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-pools
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [cilium.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [ciliumnetworkdriverclusterconfigs, ciliumnetworkdrivernodeconfigs]
  matchConditions:
  - name: is-not-generated
    expression: "!object.metadata.?labels[?'networkdriver.cilium.io/managed-by'].hasValue()"
  variables:
  - name: spec
    expression: dyn(object).spec
  - name: pools
    expression: variables.spec.?pools.or(variables.spec.?spec.?pools).orValue([])
  # A node has the pools of the spec, and those of each group that selects it.
  - name: combinations
    expression: >-
      [variables.pools] + variables.spec.?nodeGroups.orValue([]).map(g, variables.pools + g.patch.?pools.orValue([]))
  - name: twins
    expression: >-
      variables.combinations.map(all, all.filter(a, has(a.filter) &&
        all.exists(b, b.name != a.name && has(b.filter) && b.filter == a.filter)).map(a, a.name)).filter(n, n.size() > 0)
  validations:
  - expression: variables.twins.size() == 0
    messageExpression: >-
      'the pools ' + variables.twins[0].join(', ') + ' have equal filters, so one takes all free devices; ' +
        'keep one of them, and name it in all networks'
    message: two pools have equal filters, so one takes all free devices; keep one of them, and name it in all networks
---
# Only one pod can have a fixed address, but a rolling update starts the new pod before it stops the old one.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-fixed-addresses
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [apps]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [deployments]
  matchConditions:
  - name: has-fixed-address
    expression: >-
      object.spec.template.?metadata.?annotations.orValue({}).exists(key, value, value != '' &&
      key.matches('(?i)[.]networkdriver[.]cilium[.]io/(address|mac)$'))
  validations:
  - expression: >-
      object.spec.strategy.type == 'Recreate' || string(object.spec.strategy.rollingUpdate.maxSurge) in ['0', '0%']
    message: >-
      the pods have a fixed address, which the old pod still holds during a rolling update; set spec.strategy.type to
      Recreate, and remove spec.strategy.rollingUpdate
  - expression: object.spec.replicas <= 1
    message: the pods have a fixed address, which only one of them can hold; set spec.replicas to 1
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-node-name
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
  matchConditions:
  # A static pod runs even if its mirror pod is refused.
  - name: bypasses-scheduler
    expression: >-
      object.spec.?nodeName.orValue('') != '' &&
      !('kubernetes.io/config.mirror' in object.metadata.?annotations.orValue({}))
  # The API server evaluates every match condition for every pod, but a variable only when it is needed.
  variables:
  - name: requestsNetwork
    expression: >-
      (object.spec.containers + object.spec.?initContainers.orValue([])).exists(c,
      dyn(c).?resources.?limits.orValue({}).exists(name, count, string(count) != '0' &&
      (name.startsWith('networkdriver.cilium.io/') ||
      name.startsWith('deviceclass.resource.kubernetes.io/') && name.endsWith('.networkdriver.cilium.io'))))
  validations:
  - expression: "!variables.requestsNetwork"
    reason: Invalid
    messageExpression: >-
      'a pod with nodeName bypasses the scheduler, so it would run without the network in its limits; ' +
      'replace nodeName with nodeSelector: {kubernetes.io/hostname: ' + object.spec.nodeName + '}'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-node-name-classes
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  paramKind: {apiVersion: resource.k8s.io/v1, kind: DeviceClass}
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
  matchConditions:
  # A static pod runs even if its mirror pod is refused.
  - name: bypasses-scheduler
    expression: >-
      object.spec.?nodeName.orValue('') != '' &&
      !('kubernetes.io/config.mirror' in object.metadata.?annotations.orValue({}))
  # The API server evaluates every match condition for every pod, but a variable only when it is needed.
  variables:
  - name: classOfDriver
    expression: >-
      !('networkdriver.cilium.io/nad-device' in params.metadata.?annotations.orValue({})) &&
      ['networkdriver.cilium.io'].exists(driver,
      params.spec.?config.orValue([]).exists(c, c.?opaque.?driver.orValue('') == driver) ||
      params.spec.?selectors.orValue([]).exists(s, s.?cel.?expression.orValue('').matches(
      'device[.]driver *== *.' + driver.replace('.', '[.]') + '[^-.a-z0-9]')))
  - name: requestsNetwork
    expression: >-
      (object.spec.containers + object.spec.?initContainers.orValue([])).exists(c,
      dyn(c).?resources.?limits.orValue({}).exists(name, count, string(count) != '0' &&
      (name == params.spec.?extendedResourceName.orValue('') ||
      name == 'deviceclass.resource.kubernetes.io/' + params.metadata.name)))
  validations:
  - expression: "!variables.requestsNetwork || !variables.classOfDriver"
    reason: Invalid
    messageExpression: >-
      'a pod with nodeName bypasses the scheduler, so it would run without the network in its limits; ' +
      'replace nodeName with nodeSelector: {kubernetes.io/hostname: ' + object.spec.nodeName + '}' +
      '; if a device plugin serves the limit, give its DeviceClass the label networkdriver.cilium.io/skip-limit-check=true'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-node-name-converted
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  paramKind: {apiVersion: resource.k8s.io/v1, kind: DeviceClass}
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
  matchConditions:
  # A static pod runs even if its mirror pod is refused.
  - name: bypasses-scheduler
    expression: >-
      object.spec.?nodeName.orValue('') != '' &&
      !('kubernetes.io/config.mirror' in object.metadata.?annotations.orValue({}))
  # The API server evaluates every match condition for every pod, but a variable only when it is needed.
  variables:
  - name: classOfDriver
    expression: >-
      'networkdriver.cilium.io/nad-device' in params.metadata.?annotations.orValue({}) &&
      ['networkdriver.cilium.io'].exists(driver,
      params.spec.?config.orValue([]).exists(c, c.?opaque.?driver.orValue('') == driver) ||
      params.spec.?selectors.orValue([]).exists(s, s.?cel.?expression.orValue('').matches(
      'device[.]driver *== *.' + driver.replace('.', '[.]') + '[^-.a-z0-9]')))
  - name: requestsNetwork
    expression: >-
      (object.spec.containers + object.spec.?initContainers.orValue([])).exists(c,
      dyn(c).?resources.?limits.orValue({}).exists(name, count, string(count) != '0' &&
      (name == params.spec.?extendedResourceName.orValue('') ||
      name == 'deviceclass.resource.kubernetes.io/' + params.metadata.name)))
  validations:
  - expression: "!variables.requestsNetwork || !variables.classOfDriver"
    reason: Invalid
    messageExpression: >-
      'a pod with nodeName bypasses the scheduler, so it would run without the network in its limits; ' +
      'replace nodeName with nodeSelector: {kubernetes.io/hostname: ' + object.spec.nodeName + '}' +
      '; if a device plugin serves the limit, give its DeviceClass the label networkdriver.cilium.io/skip-limit-check=true'
---
# A static pod runs even if its mirror pod is refused, so this policy only warns. Kubelet logs the warning.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-static-pods
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
  matchConditions:
  - name: is-mirror-pod
    expression: "'kubernetes.io/config.mirror' in object.metadata.?annotations.orValue({})"
  validations:
  - expression: >-
      !(object.spec.containers + object.spec.?initContainers.orValue([])).exists(c,
      dyn(c).?resources.?limits.orValue({}).exists(name, name.startsWith('networkdriver.cilium.io/')))
    message: a static pod cannot have a claim, so it runs without its second network; make it a DaemonSet
---
# A copy of a generated class keeps the label, also if it gets other names.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-node-name-skipped
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [resource.k8s.io]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [deviceclasses]
  validations:
  - expression: >-
      object.metadata.?labels[?'networkdriver.cilium.io/skip-limit-check'].orValue('') != 'true' ||
      object.metadata.name.endsWith('.networkdriver.cilium.io') &&
      object.spec.?extendedResourceName.orValue('networkdriver.cilium.io/').startsWith('networkdriver.cilium.io/')
    message: >-
      a pod with nodeName and this class's limit will run without the network; unless a device plugin serves the limit,
      remove the label networkdriver.cilium.io/skip-limit-check
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-configs
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-configs
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-network-changes
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-network-changes
  validationActions: [Warn]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-network-deletions
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-network-deletions
  validationActions: [Warn]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-pools
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-pools
  validationActions: [Warn]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-fixed-addresses
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-fixed-addresses
  validationActions: [Warn]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-node-name
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-node-name
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-node-name-classes
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-node-name-classes
  paramRef:
    selector:
      matchExpressions: [{key: networkdriver.cilium.io/skip-limit-check, operator: NotIn, values: ["true"]}]
    parameterNotFoundAction: Allow
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-node-name-converted
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-node-name-converted
  paramRef:
    selector:
      matchExpressions: [{key: networkdriver.cilium.io/skip-limit-check, operator: NotIn, values: ["true"]}]
    parameterNotFoundAction: Allow
  validationActions: [Warn]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-static-pods
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-static-pods
  validationActions: [Warn]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-node-name-skipped
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-node-name-skipped
  validationActions: [Warn]
