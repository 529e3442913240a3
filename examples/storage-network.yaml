# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the NIC (ens1f0), the VLAN and the subnet. The agent raises the PF's MTU once no pod uses the PF.
#
# A storage network with jumbo frames, and a pod with two VFs in the same subnet. Each VF has its own routing table and
# answers ARP only for its own address, so replies leave through the interface that received the request.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: jumbo-storage
spec:
  namespaceSelector: {}
  device: {sriov: {ifName: ens1f0}}
  deviceClass: {}
  vlan: 1100
  mtu: 9000
  subnets:
  - cidr: 10.79.0.0/24
    gateway: 10.79.0.1
  routes:
  - to: 10.79.128.0/17         # more storage, behind the gateway
  policyRouting: {}
  interface:
    arpIgnore: 1
    arpAnnounce: 2
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: storage-target
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: jumbo-storage.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      config:
      - requests: [net]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            addresses: [10.79.0.10]
            podIfName: stor0
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: two-paths
spec:
  spec:
    devices:
      requests:
      - name: left
        exactly:
          deviceClassName: jumbo-storage.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      - name: right
        exactly:
          deviceClassName: jumbo-storage.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      config:
      - requests: [left]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            addresses: [10.79.0.21]
            podIfName: stor0
      - requests: [right]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            addresses: [10.79.0.22]
            podIfName: stor1
---
apiVersion: v1
kind: Pod
metadata:
  name: storage-target
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: storage-target
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sleep, "1000000"]
    resources:
      claims:
      - name: net
---
apiVersion: v1
kind: Pod
metadata:
  name: storage-client
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: two-paths
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sleep, "1000000"]
    resources:
      claims:
      - name: net
