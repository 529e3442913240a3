# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the VLANs.
#
# Two VFs in one claim, each in its own VLAN. An entry that names a request applies only to that request.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: two-vlans
spec:
  spec:
    devices:
      requests:
      - name: data
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      - name: storage
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      config:
      - requests: [data]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            vlan: 1001
            podIfName: data0
      - requests: [storage]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            vlan: 1002
            podIfName: storage0
---
apiVersion: v1
kind: Pod
metadata:
  name: two-vlans
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: two-vlans
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sh, -c, "ip link show data0 && ip link show storage0 && exec sleep 1000000"]
    resources:
      claims:
      - name: net
