# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the VLANs.
#
# Each pod that names a template gets its own claim, and therefore its own device.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: sriov-vlan1001
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      config:
      - requests: [net]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            vlan: 1001
            podIfName: sriov0
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: sriov-vlan1002
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      config:
      - requests: [net]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            vlan: 1002
            podIfName: sriov0
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: dummy
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: fast-net.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      config:
      # An entry without "requests" applies to all requests of the claim.
      - opaque:
          driver: networkdriver.cilium.io
          parameters:
            podIfName: net1
