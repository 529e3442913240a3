# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# What a cluster with Multus and the SR-IOV Network Operator has. Each node gets one VF on each of its two PFs.
apiVersion: sriovnetwork.openshift.io/v1
kind: SriovNetworkNodePolicy
metadata: {name: igb}
spec:
  resourceName: igb_vfs
  nodeSelector: {kubernetes.io/os: linux}
  nicSelector: {vendor: "8086", deviceID: 10c9}
  numVfs: 1
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: data
  annotations: {k8s.v1.cni.cncf.io/resourceName: openshift.io/igb_vfs}
spec:
  config: |
    {"type": "sriov", "vlan": 1040, "ipam": {"type": "host-local", "subnet": "10.77.40.0/24",
     "rangeStart": "10.77.40.50", "rangeEnd": "10.77.40.59", "routes": [{"dst": "0.0.0.0/0"}]}}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: leg
  annotations: {k8s.v1.cni.cncf.io/resourceName: openshift.io/igb_vfs}
spec:
  config: '{"type": "sriov", "vlan": 1040}'
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: pair}
spec:
  config: |
    {"type": "bond", "mode": "active-backup", "miimon": "100", "failOverMac": 1, "linksInContainer": true,
     "links": [{"name": "net1"}, {"name": "net2"}],
     "ipam": {"type": "host-local", "subnet": "10.77.40.0/24", "rangeStart": "10.77.40.60", "rangeEnd": "10.77.40.60"}}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: office}
spec:
  config: |
    {"cniVersion": "1.0.0", "plugins": [
      {"type": "macvlan", "master": "ens3", "capabilities": {"ips": true},
       "ipam": {"type": "static", "routes": [{"dst": "0.0.0.0/0", "gw": "10.77.41.1"}]}},
      {"type": "tuning", "capabilities": {"mac": true}}
    ]}
