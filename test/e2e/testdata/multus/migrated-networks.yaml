# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: n3}
spec:
  config: |
    {"type": "ipvlan", "master": "lan1", "ipam": {"type": "static"}}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: n4}
spec:
  config: |
    {"type": "ipvlan", "master": "lan1", "ipam": {"type": "static"}}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: n6}
spec:
  config: |
    {"type": "ipvlan", "master": "lan1", "ipam": {"type": "static"}}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: tagged}
spec:
  config: |
    {"type": "macvlan", "master": "vlan20", "ipam": {"type": "static"}}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: first}
spec:
  config: |
    {"type": "macvlan", "master": "lan0",
     "ipam": {"type": "static", "routes": [{"dst": "172.20.0.0/16", "gw": "10.226.0.254"}]}}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: second}
spec:
  config: |
    {"type": "macvlan", "master": "lan0",
     "ipam": {"type": "static", "routes": [{"dst": "172.20.0.0/16", "gw": "10.227.0.254"}]}}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: sourced}
spec:
  config: |
    {"plugins": [{"type": "macvlan", "master": "lan0", "ipam": {"type": "host-local", "subnet": "10.228.0.0/24"}},
                 {"type": "sbr"}]}
