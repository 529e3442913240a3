# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the node's name (node1) and the PF (ens1f0).
#
# A pool of four VFs. The agent creates them if the PF has none.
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
  - name: sriov-pool
    unmanaged: true
    filter:
      deviceManagers: [sr-iov]
      pfNames: [ens1f0]
