# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: add a vlan unless the DHCP server or relay answers untagged frames.
#
# VFs that lease their IPv4 addresses.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: leased
spec:
  namespaceSelector: {}
  pools: [sriov-pool]   # without that pool, write device: {sriov: {ifName: ens1f0, vfCount: 4}} instead
  deviceClass: {podIfName: net1}
  dhcp: {useRoutes: true}
