# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the nodes' SR-IOV NIC (ens1f0), the VLAN and the subnet.
#
# Four VFs on each node, and a pod that gets one of them with an address of the subnet.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: data
spec:
  namespaceSelector:
    matchLabels: {kubernetes.io/metadata.name: default}
  device: {sriov: {ifName: ens1f0, vfCount: 4}}
  deviceClass: {}
  vlan: 110
  subnets: [{cidr: 10.77.110.0/24}]
---
apiVersion: v1
kind: Pod
metadata:
  name: data
spec:
  resourceClaims:
  - {name: data, resourceClaimTemplateName: data}
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    command: [sleep, "1000000"]
    resources:
      claims: [{name: data}]
