# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the pool names, if your NodeConfig uses others, and the VLAN of the last class.
#
# Claims request devices by class. The attribute "pool" is the pool's name in the NodeConfig.
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: sriov-pool.networkdriver.cilium.io
spec:
  selectors:
  - cel:
      expression: >-
        device.driver == "networkdriver.cilium.io" &&
        device.attributes["networkdriver.cilium.io"].pool == "sriov-pool"
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: fast-net.networkdriver.cilium.io
spec:
  selectors:
  - cel:
      expression: >-
        device.driver == "networkdriver.cilium.io" &&
        device.attributes["networkdriver.cilium.io"].pool == "fast-net"
---
# A class with parameters. Its devices get VLAN 1001 and the name net1, unless the claim overrides them.
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: vlan1001.networkdriver.cilium.io
spec:
  selectors:
  - cel:
      expression: >-
        device.driver == "networkdriver.cilium.io" &&
        device.attributes["networkdriver.cilium.io"].pool == "sriov-pool"
  config:
  - opaque:
      driver: networkdriver.cilium.io
      parameters:
        vlan: 1001
        podIfName: net1
