# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: nothing.
#
# The class in deviceclasses.yaml sets VLAN 1001 and the name net1. This claim keeps the VLAN and overrides the name.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: class-parameters
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: vlan1001.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      config:
      - opaque:
          driver: networkdriver.cilium.io
          parameters:
            podIfName: fast0
---
apiVersion: v1
kind: Pod
metadata:
  name: class-parameters
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: class-parameters
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sh, -c, "ip link show fast0 && exec sleep 1000000"]
    resources:
      claims:
      - name: net
