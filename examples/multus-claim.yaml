# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the pool name (multus-vfs) and the CNI configuration.
#
# The scheduler allocates a VF, and Multus 4.3.1 or later calls amd-host-device to attach it. The pool must have the
# mode AllocateOnly. See Documentation/migration/convert.md.
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: multus-vfs.networkdriver.cilium.io
spec:
  selectors:
  - cel:
      expression: >-
        device.driver == "networkdriver.cilium.io" &&
        device.attributes["networkdriver.cilium.io"].pool == "multus-vfs"
---
# The claim has no parameters: Multus and the CNI plugin set the VLAN, addresses and interface name.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: multus-vf
spec:
  spec:
    devices:
      requests:
      - name: vf
        exactly:
          deviceClassName: multus-vfs.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: fabric-claim
  annotations:
    k8s.v1.cni.cncf.io/resourceName: multus-vfs   # the pool
spec:
  config: |
    {
      "cniVersion": "1.0.0",
      "name": "fabric-claim",
      "plugins": [
        {"type": "amd-host-device", "nexthopNetAddrOffset": 1, "routeDstPrefixLen": 19},
        {"type": "sbr"}
      ]
    }
---
apiVersion: v1
kind: Pod
metadata:
  name: multus-claim
  annotations:
    k8s.v1.cni.cncf.io/networks: fabric-claim
spec:
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    command: [sleep, "1000000"]
    resources:
      claims:
      - name: vf
  resourceClaims:
  - name: vf
    resourceClaimTemplateName: multus-vf
