# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

apiVersion: v1
kind: Pod
metadata: {name: blue, annotations: {k8s.v1.cni.cncf.io/networks: "blue, local"}}
spec:
  nodeName: node2
  terminationGracePeriodSeconds: 1
  containers:
  - {name: app, image: "docker.io/library/busybox:1.37", command: [sleep, "1000000"]}
---
apiVersion: v1
kind: Pod
metadata: {name: red, annotations: {k8s.v1.cni.cncf.io/networks: "red, nic"}}
spec:
  nodeName: node2
  terminationGracePeriodSeconds: 1
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    command: [sleep, "1000000"]
    resources: {limits: {example.com/nic: 1}}
