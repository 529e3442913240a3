# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the node's name, the parent, and the address.
#
# Pods share a NIC and its RDMA device, which does not isolate them from each other.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNodeConfig
metadata:
  name: node1
spec:
  deviceManagerConfigs:
    macvlan:
      enabled: true
      parents:
      - ifName: ens1f0
        rdma: true
  pools:
  - name: roce
    filter:
      deviceManagers: [macvlan]
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: roce.networkdriver.cilium.io
spec:
  selectors:
  - cel:
      expression: >-
        device.driver == "networkdriver.cilium.io" &&
        device.attributes["networkdriver.cilium.io"].pool == "roce"
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: roce
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: roce.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      config:
      - opaque:
          driver: networkdriver.cilium.io
          parameters:
            podIfName: net1
            addresses: [10.77.15.1/24]
            rdma: true
