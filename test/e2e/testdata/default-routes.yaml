# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: vpn, namespace: default}
spec:
  config: |
    {"cniVersion": "1.0.0", "type": "macvlan", "master": "ens1f0", "ipam": {"type": "host-local",
     "ranges": [[{"subnet": "10.1.0.0/24"}], [{"subnet": "fd00:1::/64"}]],
     "routes": [{"dst": "0.0.0.0/0"}, {"dst": "::/0"}]}}
---
# The pods have the network's default routes beside those of eth0, and instead of them.
apiVersion: v1
kind: Pod
metadata: {name: beside, namespace: default, annotations: {k8s.v1.cni.cncf.io/networks: vpn}}
spec:
  nodeSelector: {kubernetes.io/hostname: node1}
  terminationGracePeriodSeconds: 0
  containers: [{name: app, image: "networkdriver.test/busybox:1"}]
---
apiVersion: v1
kind: Pod
metadata:
  name: instead
  namespace: default
  annotations: {k8s.v1.cni.cncf.io/networks: '[{"name": "vpn", "default-route": ["10.1.0.1", "fd00:1::1"]}]'}
spec:
  nodeSelector: {kubernetes.io/hostname: node1}
  terminationGracePeriodSeconds: 0
  containers: [{name: app, image: "networkdriver.test/busybox:1"}]
