# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the PFs (ens1f0, ens2f0) and the subnets.
#
# Two routed rails with IPv4 and IPv6. "kubectl get ndprefix" shows the prefix for each port of your switches.
# Run "kubectl ndev connectivity rails" before you start pods, because it needs a free VF on each rail.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverClusterConfig
metadata:
  name: rails
spec:
  spec:
    deviceManagerConfigs:
      sriov:
        enabled: true
        ifaces:
        - {ifName: ens1f0, vfCount: 1}
        - {ifName: ens2f0, vfCount: 1}
    pools:
    - {name: rail0, unmanaged: true, filter: {deviceManagers: [sr-iov], pfNames: [ens1f0]}}
    - {name: rail1, unmanaged: true, filter: {deviceManagers: [sr-iov], pfNames: [ens2f0]}}
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: rails
spec:
  namespaceSelector: {}
  deviceClass: {}   # the claim template "rails" requests one VF of each rail
  rails:
  - pool: rail0
  - pool: rail1
  subnets:
  - {pool: rail0, cidr: 10.77.20.0/24, perNode: {prefixLength: 31, gatewayOffset: 0}}
  - {pool: rail0, cidr: "2001:db8:77:20::/64", perNode: {prefixLength: 127, gatewayOffset: 0}}
  - {pool: rail1, cidr: 10.77.21.0/24, perNode: {prefixLength: 31, gatewayOffset: 0}}
  - {pool: rail1, cidr: "2001:db8:77:21::/64", perNode: {prefixLength: 127, gatewayOffset: 0}}
