# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of Cilium

# Adapt: the nodes' NIC (eth0, twice). If your nodes have a config already, merge the ClusterConfig into it.
#
# A pod with an address from the LAN's DHCP server.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverClusterConfig
metadata:
  name: all-nodes
spec:
  spec:
    deviceManagerConfigs:
      macvlan:
        enabled: true
        parents: [{ifName: eth0, links: 110}]
    pools:
    - name: macvlan-eth0
      filter: {deviceManagers: [macvlan], parentIfNames: [eth0]}
      claims: NetworkOnly
      podCapabilities: NetRaw
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: lan
spec:
  namespaceSelector:
    matchLabels: {kubernetes.io/metadata.name: default}
  pools: [macvlan-eth0]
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
