# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the addresses and the VLAN, if you changed them in networks.yaml.
#
# server and client join the network san with static IPv4 addresses and reach each other. outsider has an inline
# address in the same subnet but another VLAN, so it reaches neither.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: san-server
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: san.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      config:
      - requests: [net]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            addresses: [10.77.1.10]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: san-client
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: san.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      config:
      - requests: [net]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            addresses: [10.77.1.11]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: outsider
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      config:
      - requests: [net]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            vlan: 1002
            addresses: [10.77.1.30/24]
            routes: [{to: 10.77.0.0/16, via: 10.77.1.1}]
            podIfName: sriov0
---
apiVersion: v1
kind: Pod
metadata:
  name: server
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: san-server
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
  name: client
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: san-client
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
  name: outsider
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: outsider
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sleep, "1000000"]
    resources:
      claims:
      - name: net
