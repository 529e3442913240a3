# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the node's name (node1).
#
# Three dummy interfaces. They carry no traffic, but let you try the driver without SR-IOV hardware.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNodeConfig
metadata:
  name: node1                # the node's name
spec:
  deviceManagerConfigs:
    dummy:
      enabled: true
      count: 3
  pools:
  - name: fast-net
    filter:
      deviceManagers: [dummy]
