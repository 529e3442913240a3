# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

apiVersion: v1
kind: Pod
metadata:
  name: upf
  annotations:
    k8s.v1.cni.cncf.io/networks: |
      [{"name": "n3", "interface": "n3", "ips": ["10.223.1.5/24"], "gateway": ["10.223.1.1"]},
       {"name": "n4", "interface": "n4", "ips": ["10.224.1.5/24"], "gateway": ["10.224.1.1"]},
       {"name": "n6", "interface": "n6", "ips": ["10.226.1.5/24"], "gateway": ["10.226.1.1"]},
       {"name": "sourced"}]
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: app, image: "docker.io/library/busybox:1.37", command: [sleep, "1000000"]}]
---
apiVersion: v1
kind: Pod
metadata:
  name: routed
  annotations:
    k8s.v1.cni.cncf.io/networks: |
      [{"name": "first", "ips": ["10.226.0.5/24"], "default-route": ["10.226.0.254"]},
       {"name": "second", "ips": ["10.227.0.5/24"]},
       {"name": "tagged", "ips": ["10.220.0.5/24"]}]
spec:
  securityContext: {sysctls: [{name: net.ipv6.conf.net2.accept_ra, value: "2"}]}
  terminationGracePeriodSeconds: 0
  containers: [{name: app, image: "docker.io/library/busybox:1.37", command: [sleep, "1000000"]}]
---
# The network of "sourced" has policyRouting. This claim uses it without the parameter cni.
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: native}
spec:
  devices:
    requests: [{name: net, exactly: {deviceClassName: macvlan-lan0.networkdriver.cilium.io}}]
    config: [{opaque: {driver: networkdriver.cilium.io, parameters: {network: sourced, podIfName: net1}}}]
---
apiVersion: v1
kind: Pod
metadata: {name: native}
spec:
  resourceClaims: [{name: net, resourceClaimName: native}]
  terminationGracePeriodSeconds: 0
  containers:
  - {name: app, image: "docker.io/library/busybox:1.37", command: [sleep, "1000000"], resources: {claims: [{name: net}]}}
