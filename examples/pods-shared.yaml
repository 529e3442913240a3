# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the addresses, if 10.77.9.0/24 is in use on the parent's network.
#
# Two pods with macvlan subinterfaces on the same NIC. Their addresses are inline, but a network could allocate them.
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: shared.networkdriver.cilium.io
spec:
  selectors:
  - cel:
      expression: >-
        device.driver == "networkdriver.cilium.io" &&
        device.attributes["networkdriver.cilium.io"].pool == "shared"
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: shared1
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: shared.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      config:
      - opaque:
          driver: networkdriver.cilium.io
          parameters: {podIfName: net1, addresses: [10.77.9.1/24]}
---
apiVersion: v1
kind: Pod
metadata:
  name: shared1
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: shared1
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sleep, "1000000"]
    resources:
      claims:
      - name: net
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: shared2
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: shared.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      config:
      - opaque:
          driver: networkdriver.cilium.io
          parameters: {podIfName: net1, addresses: [10.77.9.2/24]}
---
apiVersion: v1
kind: Pod
metadata:
  name: shared2
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: shared2
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sleep, "1000000"]
    resources:
      claims:
      - name: net
