# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the nodes' NIC (eth0).
#
# A pod with an address from the LAN's DHCP server.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: lan
spec:
  namespaceSelector:
    matchLabels: {kubernetes.io/metadata.name: default}
  device: {macvlan: {ifName: eth0}}
  deviceClass: {}
  dhcp: {sendHostname: true}
---
apiVersion: v1
kind: Pod
metadata:
  name: app
spec:
  resourceClaims:
  - {name: lan, resourceClaimTemplateName: lan}
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    command: [sleep, "1000000"]
    resources:
      claims: [{name: lan}]
