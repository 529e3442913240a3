# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the node's name (node1) and the parent NIC (ens1f0).
#
# Up to 20 pods share one NIC through macvlan. The NIC stays on the host unchanged.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNodeConfig
metadata:
  name: node1                # the node's name
spec:
  deviceManagerConfigs:
    macvlan:
      enabled: true
      parents:
      - ifName: ens1f0
        mode: bridge
        links: 20
  pools:
  - name: shared
    filter:
      deviceManagers: [macvlan]
