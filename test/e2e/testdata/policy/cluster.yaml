# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Five networks share one subnet on a bridge, with one address each.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverClusterConfig
metadata: {name: bridges}
spec:
  spec:
    deviceManagerConfigs:
      bridge: {enabled: true, parents: [{ifName: br-pods, create: true}]}
    pools:
    - {name: bridged, filter: {parentIfNames: [br-pods]}}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: bridged.networkdriver.cilium.io
  annotations:
    networkdriver.cilium.io/nad-namespaces: default
    networkdriver.cilium.io/nad-device: bridge br-pods
    networkdriver.cilium.io/nad-pools: bridged
spec:
  selectors: [{cel: {expression: 'device.attributes["networkdriver.cilium.io"].pool == "bridged"'}}]
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: lan}
spec:
  namespaceSelector: {}
  subnets: [{cidr: 10.77.52.0/24, ranges: [{from: 10.77.52.1, to: 10.77.52.1}]}]
  policy: {attachments: [shared/lan]}
---
# In the namespace default, the name lan therefore means this network.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: own}
spec:
  namespaceSelector: {}
  subnets: [{cidr: 10.77.52.0/24, ranges: [{from: 10.77.52.2, to: 10.77.52.2}]}]
  policy: {attachments: [default/lan]}
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: strict}
spec:
  namespaceSelector: {}
  subnets: [{cidr: 10.77.52.0/24, ranges: [{from: 10.77.52.3, to: 10.77.52.3}]}]
  policy: {mode: Strict}
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: late}
spec:
  namespaceSelector: {}
  subnets: [{cidr: 10.77.52.0/24, ranges: [{from: 10.77.52.4, to: 10.77.52.4}]}]
