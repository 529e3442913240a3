# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the node's name (node1), the PF (ens1f0) and the VFs' interface names.
#
# Four VFs, one of them in its own pool. The two filters do not overlap.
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
  pools:
  - name: reserved
    unmanaged: true
    filter:
      deviceManagers: [sr-iov]
      ifNames: [ens1f0v3]
  - name: sriov-pool
    unmanaged: true
    filter:
      deviceManagers: [sr-iov]
      ifNames: [ens1f0v0, ens1f0v1, ens1f0v2]
