# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the NIC (ens1f0), the VLAN and the subnet.
#
# A network that tunes its interfaces and puts them into a VRF, and a claim that adds its own settings.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: tuned
spec:
  namespaceSelector: {}
  device: {sriov: {ifName: ens1f0}}
  deviceClass: {}
  vlan: 1011
  subnets:
  - cidr: 10.77.11.0/24
  interface:
    sysctlIPv4: {arp_notify: "1"}
    allMulticast: true
    features: {rx-gro: false}
    gsoMaxSize: 32768
    vrf: {name: red}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: tuned-small
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: tuned.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      config:
      - opaque:
          driver: networkdriver.cilium.io
          parameters:
            podIfName: net1
            mtu: 1400
            interfaceSysctlIPv4: {arp_ignore: "1"}
            interfaceSysctlIPv6: {disable_ipv6: "1"}
