# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the NIC (ens1f0), the VLAN, the subnet and its gateway.
#
# Pods reach everything outside the cluster through their VF.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: egress
spec:
  namespaceSelector: {}
  device: {sriov: {ifName: ens1f0}}
  deviceClass: {podIfName: net1}
  vlan: 1012
  subnets:
  - cidr: 10.77.12.0/24
    gateway: 10.77.12.1
  routes:
  - to: 0.0.0.0/0
    preferred: true
