# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: a, namespace: red}
spec:
  config: |
    {"type": "vlan", "master": "lan", "vlanId": 50,
     "ipam": {"type": "whereabouts", "range": "10.5.0.0/24", "range_start": "10.5.0.50"}}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: b, namespace: red}
spec:
  config: |
    {"type": "ipvlan", "master": "lan.50",
     "ipam": {"type": "whereabouts", "range": "10.5.0.0/24", "range_end": "10.5.0.99"}}
