# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the node's name, the two ports, the range of GUIDs, and the partition key.
#
# One InfiniBand port has VFs, and pods share the other through IPoIB children in a partition.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNodeConfig
metadata:
  name: node1
spec:
  deviceManagerConfigs:
    sriov:
      enabled: true
      ifaces: [{ifName: ib0, vfCount: 8}]
      guidRange: {from: "02:00:00:00:00:00:00:00", to: "02:00:00:00:ff:ff:ff:ff"}
    ipoib:
      enabled: true
      parents: [{ifName: ib1}]
  pools:
  - name: ib-vfs
    unmanaged: true
    filter: {pfNames: [ib0]}
  - name: ipoib
    filter: {deviceManagers: [ipoib]}
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: ib-storage
spec:
  namespaceSelector: {}
  pools: [ipoib]
  deviceClass: {}
  partitionKey: 0x8001
  subnets: [{cidr: 10.77.60.0/24}]
