# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Pods that are written for Multus and a device plugin.
apiVersion: v1
kind: Pod
metadata:
  name: single
  annotations: {k8s.v1.cni.cncf.io/networks: data}
spec:
  nodeSelector: {kubernetes.io/hostname: node2}
  terminationGracePeriodSeconds: 0
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    command: [sleep, "1000000"]
    resources: {limits: {openshift.io/igb_vfs: 1}}
---
apiVersion: v1
kind: Pod
metadata:
  name: bonded
  labels: {converted-with-pod: "true"}
  annotations:
    k8s.v1.cni.cncf.io/networks: |
      [{"name": "leg", "interface": "net1"}, {"name": "leg", "interface": "net2"}, {"name": "pair", "interface": "bond0"}]
spec:
  nodeSelector: {kubernetes.io/hostname: node1}
  terminationGracePeriodSeconds: 0
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    command: [sleep, "1000000"]
    resources: {limits: {openshift.io/igb_vfs: 2}}
---
apiVersion: v1
kind: Pod
metadata:
  name: routed
  annotations:
    k8s.v1.cni.cncf.io/networks: |
      [{"name": "office", "ips": ["10.77.41.7/24"], "mac": "02:00:5e:10:00:29", "default-route": ["10.77.41.1"]}]
spec:
  nodeSelector: {kubernetes.io/hostname: node1}
  terminationGracePeriodSeconds: 0
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    command: [sleep, "1000000"]
