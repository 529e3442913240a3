# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# The workload of the guide "Migrate from Multus", and two more kinds of objects that its reader saves.
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata:
      labels: {app: web}
      annotations: {k8s.v1.cni.cncf.io/networks: lan}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - {name: web, image: "docker.io/library/busybox:1.37", command: [sleep, "1000000"]}
---
apiVersion: sriovnetwork.openshift.io/v1
kind: SriovNetworkNodePolicy
metadata: {name: igb}
spec:
  resourceName: igb_vfs
  nodeSelector: {kubernetes.io/os: linux}
  nicSelector: {vendor: "8086", deviceID: 10c9}
  numVfs: 1
---
apiVersion: v1
kind: ConfigMap
metadata: {name: sriovdp-config}
data: {config.json: '{"resourceList": []}'}
