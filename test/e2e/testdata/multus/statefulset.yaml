# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

apiVersion: v1
kind: Service
metadata:
  name: db
  annotations: {networkdriver.cilium.io/network: data, networkdriver.cilium.io/selector: app=db}
spec: {clusterIP: None}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  replicas: 2
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: db}}
  template:
    metadata:
      labels: {app: db}
      annotations: {k8s.v1.cni.cncf.io/networks: data}
    spec:
      terminationGracePeriodSeconds: 0
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: db}}}
      containers:
      - name: app
        image: docker.io/library/busybox:1.37
        command: [sleep, "1000000"]
        resources: {limits: {openshift.io/igb_vfs: 1}}
