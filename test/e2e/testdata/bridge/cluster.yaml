# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# What the administrator publishes.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverClusterConfig
metadata: {name: bridges}
spec:
  spec:
    deviceManagerConfigs:
      bridge: {enabled: true, parents: [{ifName: br0}, {ifName: br-local, create: true}]}
      netdev: {enabled: true}
    pools:
    - {name: bridged, filter: {parentIfNames: [br0]}}
    - {name: local, filter: {parentIfNames: [br-local]}}
    - {name: nic, filter: {deviceManagers: [netdev], drivers: [igb]}}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: bridged.networkdriver.cilium.io
spec:
  selectors: [{cel: {expression: 'device.attributes["networkdriver.cilium.io"].pool == "bridged"'}}]
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: local.networkdriver.cilium.io
  annotations:
    networkdriver.cilium.io/nad-namespaces: "*"
    networkdriver.cilium.io/nad-device: bridge br-local
    networkdriver.cilium.io/nad-pools: local
spec:
  selectors: [{cel: {expression: 'device.attributes["networkdriver.cilium.io"].pool == "local"'}}]
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: nic.networkdriver.cilium.io
  annotations:
    networkdriver.cilium.io/nad-namespaces: "*"
    networkdriver.cilium.io/nad-device: example.com/nic
    networkdriver.cilium.io/nad-pools: nic
spec:
  selectors: [{cel: {expression: 'device.attributes["networkdriver.cilium.io"].pool == "nic"'}}]
