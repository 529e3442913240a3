# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Both VLANs have one subnet, so that only the bridge separates their pods.
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: blue}
spec:
  config: |
    {"type": "bridge", "bridge": "br0", "vlan": 10, "ipam": {
      "type": "whereabouts", "range": "10.77.50.0/24", "range_start": "10.77.50.10", "range_end": "10.77.50.19"}}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: red}
spec:
  config: |
    {"type": "bridge", "bridge": "br0", "vlan": 20, "ipam": {
      "type": "whereabouts", "range": "10.77.50.0/24", "range_start": "10.77.50.20", "range_end": "10.77.50.29"}}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: local}
spec:
  config: |
    {"type": "bridge", "bridge": "br-local", "vlanTrunk": [{"minID": 5, "maxID": 9}]}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: nic, annotations: {k8s.v1.cni.cncf.io/resourceName: example.com/nic}}
spec:
  config: |
    {"type": "host-device"}
