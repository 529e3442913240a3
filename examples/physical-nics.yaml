# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the node's name (node1), the NICs in the filter, and the prefix length of the derived route.
#
# A pod with a physical NIC that keeps its address. With 10.1.2.5/31, traffic from that address to 10.1.0.0/16 goes
# through the other end of the link.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNodeConfig
metadata:
  name: node1
spec:
  deviceManagerConfigs:
    netdev:
      enabled: true
  pools:
  - name: rails
    filter:
      deviceManagers: [netdev]
      ifNames: [rail0, rail1]
      policyRouted: true       # allow NICs that have a default route in a policy routing table
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: rails
spec:
  namespaceSelector: {}
  pools: [rails]
  deviceClass: {podIfName: rail0}
  policyRouting:
    derive:
      nexthopNetAddrOffset: 1  # ignored for a /31
      routeDstPrefixLen: 16
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: rail
spec:
  spec:
    devices:
      requests:
      - name: rail
        exactly:
          deviceClassName: rails.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      config:
      - requests: [rail]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            keepAddresses: true
---
apiVersion: v1
kind: Pod
metadata:
  name: worker
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: rail
    resourceClaimTemplateName: rail
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sleep, "1000000"]
    resources:
      claims:
      - name: rail
