# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the node label and the PF (ens1f0).
#
# Four VFs on every node that has the label node-role=sriov-worker. The operator creates the NodeConfigs.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverClusterConfig
metadata:
  name: sriov-workers
spec:
  nodeSelector:
    matchLabels:
      node-role: sriov-worker
  spec:
    deviceManagerConfigs:
      sriov:
        enabled: true
        ifaces:
        - ifName: ens1f0
          vfCount: 4
    pools:
    - name: sriov-pool
      unmanaged: true
      filter:
        deviceManagers: [sr-iov]
        pfNames: [ens1f0]
