# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the VLAN.
#
# Two VFs in one claim. They share the VLAN, and each request sets its own interface name.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: two-vfs
spec:
  spec:
    devices:
      requests:
      - name: left
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      - name: right
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      config:
      - opaque:
          driver: networkdriver.cilium.io
          parameters:
            vlan: 1001
      - requests: [left]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            podIfName: left0
      - requests: [right]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            podIfName: right0
---
apiVersion: v1
kind: Pod
metadata:
  name: two-vfs
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: two-vfs
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sh, -c, "ip link show left0 && ip link show right0 && exec sleep 1000000"]
    resources:
      claims:
      - name: net
