# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of Cilium

# Adapt: the VLAN, which needs a DHCP server or relay.
#
# VFs that lease their IPv4 addresses.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: office
spec:
  namespaceSelector: {}
  vlan: 1009
  dhcp:
    useRoutes: true
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: office
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
      config:
      - opaque:
          driver: networkdriver.cilium.io
          parameters:
            network: office
            podIfName: net1
