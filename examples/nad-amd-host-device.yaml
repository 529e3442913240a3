# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the resource name (amd.com/nic), the route settings, and the NIC (ens2f0).
#
# NetworkAttachmentDefinitions that give a pod a NIC with its addresses. All need Multus, and the first two need a
# device plugin. See Documentation/migration/amd-host-device.md.
---
# A /25 subnet whose first host is the leaf switch, in a /19 fabric.
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: fabric
  annotations:
    k8s.v1.cni.cncf.io/resourceName: amd.com/nic
spec:
  config: |
    {
      "cniVersion": "1.0.0",
      "name": "fabric",
      "plugins": [
        {"type": "amd-host-device", "nexthopNetAddrOffset": 1, "routeDstPrefixLen": 19},
        {"type": "sbr"}
      ]
    }
---
# /31 links. Traffic from the NIC's address gets a default route through the other end.
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: fabric-p2p
  annotations:
    k8s.v1.cni.cncf.io/resourceName: amd.com/nic
spec:
  config: |
    {
      "cniVersion": "1.0.0",
      "name": "fabric-p2p",
      "plugins": [
        {"type": "amd-host-device", "nexthopNetAddrOffset": 0, "routeDstPrefixLen": 0},
        {"type": "sbr"}
      ]
    }
---
# Without a device plugin: one pod at a time gets the node's NIC ens2f0. The plugin also writes a log file on the node.
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: fabric-by-name
spec:
  config: |
    {
      "cniVersion": "1.0.0",
      "name": "fabric-by-name",
      "plugins": [
        {
          "type": "amd-host-device", "device": "ens2f0", "nexthopNetAddrOffset": 1, "routeDstPrefixLen": 19,
          "logFile": "/var/log/amd-host-device.log", "logLevel": "debug"
        },
        {"type": "sbr"}
      ]
    }
---
apiVersion: v1
kind: Pod
metadata:
  name: fabric
  annotations:
    k8s.v1.cni.cncf.io/networks: fabric
spec:
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    command: [sleep, "1000000"]
    resources:
      requests: {amd.com/nic: 1}
      limits: {amd.com/nic: 1}
