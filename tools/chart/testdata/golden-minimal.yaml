---
# The agent's flags, one key for each.
apiVersion: v1
kind: ConfigMap
metadata:
  name: cilium-network-driver-config
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.1.0
    app.kubernetes.io/component: agent
data:
  cdi-spec-dir: /var/run/cdi
  debug: "false"
  enable-network-driver: "true"
  k8s-client-burst: "20"
  k8s-client-qps: "10"
  kubelet-root-dir: /var/lib/kubelet
  log-format: text
  nri-plugin-index: "10"
  nri-socket-path: /var/run/nri/nri.sock
  sysfs-path: /host/sys
---
# What the agent may do. It reads claims by the names its pods give it and has no right to list or watch them.
# Where a rule is wider than a node, the admission policies hold the agent to its own node.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.1.0
    app.kubernetes.io/component: agent
rules:
# Its own Node, whose addresses and labels it follows, and which owns its ResourceSlices.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch]
# The pods of its own node, for the claims that they have.
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]
# What keeps a pod from its devices, said in the pod's events.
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
# Kubernetes 1.36 and later ask for this right as well, to write the driver's part of a claim's status. It holds for
# claims allocated to the node that the agent's token is bound to.
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims/driver]
  verbs: ["associated-node:patch", "associated-node:update"]
- apiGroups: [resource.k8s.io]
  resources: [resourceslices]
  verbs: [list, watch, create, update, delete]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernodeconfigs]
  verbs: [list, watch]
# The networks that claims name, and the labels of the claims' namespaces, which say who may join.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernetworks]
  verbs: [list]
# The addresses that the node's devices have on networks; one that is reserved is released and taken over by updates.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriveraddresses]
  verbs: [get, list, create, update, delete]
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernodeconfigs/status]
  verbs: [patch]
---
# What those need who use the kubectl plugin ndev for the whole cluster. It reads only. Bind it to them:
#   kubectl create clusterrolebinding ndev --clusterrole=cilium-network-driver-viewer --group=GROUP
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-viewer
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.1.0
    app.kubernetes.io/component: viewer
rules:
# Which devices there are, and who has them.
- apiGroups: [resource.k8s.io]
  resources: [resourceslices]
  verbs: [list]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims]
  verbs: [get, list]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernodeconfigs, ciliumnetworkdrivernetworks, ciliumnetworkdriveraddresses]
  verbs: [get, list]
# The story of a pod: what it asks for, and what was said of it.
- apiGroups: [resource.k8s.io]
  resources: [resourceclaimtemplates, deviceclasses]
  verbs: [get]
- apiGroups: [""]
  resources: [pods, namespaces]
  verbs: [get]
- apiGroups: [""]
  resources: [events]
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
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.1.0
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
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: cilium-network-driver
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.1.0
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
        # Flags are read at the start: changed ones need new pods.
        checksum/config: c3d8fec600f285e4cbc61b338a59ae96b0e7cf6c38d19116162602484acb6612
    spec:
      serviceAccountName: "nics"
      # The token is mounted below, into the one container that uses it.
      automountServiceAccountToken: false
      # The links that pods get are in the node's network namespace, and go back there.
      hostNetwork: true
      priorityClassName: "system-node-critical"
      terminationGracePeriodSeconds: 30
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
        - operator: Exists
      securityContext:
        # Files below /sys, kubelet's directories and the runtime's socket belong to root, and no capability to pass
        # over owners is asked for.
        runAsUser: 0
        runAsGroup: 0
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: cilium-agent
        image: "cilium/network-driver-agent:0.1.0"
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
            # NET_ADMIN  to change, move and rename links, and to set the VLANs of VFs
            # NET_RAW    to announce the addresses that devices get from networks
            # SYS_ADMIN  to enter the network namespaces of pods (setns)
            # SYS_PTRACE to look up the namespaces of processes that other users run, which only hostPID shows
            add:
              - NET_ADMIN
              - SYS_ADMIN
        # The node's claims are restored before the first probe can succeed; a slow API server may take minutes.
        startupProbe:
          exec:
            command: [/usr/bin/cilium-dbg, status, --liveness]
          periodSeconds: 3
          timeoutSeconds: 5
          failureThreshold: 100
        # Fails when work for the runtime hangs in the kernel, which only a restart cures.
        livenessProbe:
          exec:
            command: [/usr/bin/cilium-dbg, status, --liveness]
          periodSeconds: 20
          timeoutSeconds: 10
          failureThreshold: 6
        # Fails while the node cannot serve claims; the message says why.
        readinessProbe:
          exec:
            command: [/usr/bin/cilium-dbg, status]
          periodSeconds: 10
          timeoutSeconds: 10
          failureThreshold: 3
        resources:
          requests:
            cpu: 50m
            memory: 64Mi
        volumeMounts:
        - name: kube-api-access
          mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          readOnly: true
        # The flags.
        - name: config
          mountPath: /etc/cilium-network-driver
          readOnly: true
        # The agent's own sockets, for cilium-dbg and the probes.
        - name: run
          mountPath: /var/run/cilium
        # What the driver has changed on the node, so that the agent's next pod can undo it. Gone with a reboot. It is inside of
        # the mount above, also by its path, so that it is mounted after it.
        - name: journal
          mountPath: /var/run/cilium/networkdriver
        # The sockets by which kubelet registers the driver and calls it.
        - name: kubelet-plugins
          mountPath: /var/lib/kubelet/plugins
        - name: kubelet-registry
          mountPath: /var/lib/kubelet/plugins_registry
        # The runtime's NRI socket, to which a read-only mount lets connect.
        - name: nri
          mountPath: /var/run/nri
          readOnly: true
        # The CDI spec files of claims whose devices are in their pods.
        - name: cdi
          mountPath: /var/run/cdi
        # The pods' network namespaces. Those of later pods have to appear here as well.
        - name: netns
          mountPath: /var/run/netns
          mountPropagation: HostToContainer
          readOnly: true
        # Of the node's sysfs just PCI devices and links. Written to are the devices, sriov_numvfs and driver_override, and
        # bind and unbind of the drivers.
        - name: sys-devices
          mountPath: /host/sys/devices
        - name: sys-bus-pci
          mountPath: /host/sys/bus/pci
        - name: sys-class-net
          mountPath: /host/sys/class/net
          readOnly: true
        # The network settings of the namespace that the agent is in as it writes: accept_ra of a pod's interface, for which
        # there is no request.
        - name: proc-sys-net
          mountPath: /host/proc/sys/net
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
      - name: kubelet-plugins
        hostPath:
          path: /var/lib/kubelet/plugins
          type: Directory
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
