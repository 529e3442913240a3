# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the VLANs and subnets.
#
# Two networks on the pool sriov-pool. All namespaces may join san, which allocates an IPv4 and an IPv6 address.
# Only labeled namespaces may join tenant-a, which allocates no addresses.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: san
spec:
  namespaceSelector: {}
  pools: [sriov-pool]   # without that pool, write device: {sriov: {ifName: ens1f0, vfCount: 4}} instead
  deviceClass: {podIfName: sriov0}
  vlan: 1001
  subnets:
  - cidr: 10.77.1.0/24
    gateway: 10.77.1.1
    exclude: [10.77.1.2, 10.77.1.128/25]
  - cidr: 2001:db8:77:1::/64
  routes:
  - to: 10.77.0.0/16
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: tenant-a
spec:
  namespaceSelector:
    matchLabels:
      networks.example.com/tenant: a
  pools: [sriov-pool]
  deviceClass: {}
  vlan: 1003
