# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the VLAN and the resource name (example.com/vf).
#
# A pod that requests a VF through a resource limit, as with a device plugin. This needs Kubernetes 1.36 or later.
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: vf.example.com
spec:
  extendedResourceName: example.com/vf
  selectors:
  - cel:
      expression: >-
        device.driver == "networkdriver.cilium.io" &&
        device.attributes["networkdriver.cilium.io"].pool == "sriov-pool"
  config:
  - opaque:
      driver: networkdriver.cilium.io
      parameters:
        vlan: 1001
        podIfName: net1
---
apiVersion: v1
kind: Pod
metadata:
  name: extended
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    command: [sleep, "1000000"]
    resources:
      limits:
        example.com/vf: "1"
