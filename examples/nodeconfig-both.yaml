# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the node's name (node1) and the PF (ens1f0).
#
# VFs and dummy interfaces on the same node.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNodeConfig
metadata:
  name: node1                # the node's name
spec:
  deviceManagerConfigs:
    sriov:
      enabled: true
      ifaces:
      - ifName: ens1f0
        vfCount: 4
    dummy:
      enabled: true
      count: 3
  pools:
  - name: sriov-pool
    unmanaged: true
    filter:
      deviceManagers: [sr-iov]
      pfNames: [ens1f0]
  - name: fast-net
    filter:
      deviceManagers: [dummy]
