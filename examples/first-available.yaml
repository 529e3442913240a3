# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the VLAN.
#
# A VF if one is free, and otherwise a dummy interface. Both are named net1. The VLAN applies only to the subrequest
# net/vf, because a dummy interface cannot have one.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: vf-or-dummy
spec:
  spec:
    devices:
      requests:
      - name: net
        firstAvailable:
        - name: vf
          deviceClassName: sriov-pool.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
        - name: dummy
          deviceClassName: fast-net.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      config:
      - requests: [net]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            podIfName: net1
      - requests: [net/vf]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            vlan: 1001
---
apiVersion: v1
kind: Pod
metadata:
  name: vf-or-dummy
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: vf-or-dummy
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sh, -c, "ip link show net1 && exec sleep 1000000"]
    resources:
      claims:
      - name: net
