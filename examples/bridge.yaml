# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the VLAN and the subnet.
#
# Two pods in VLAN 10 of a bridge that the agent creates. Such a bridge has no uplink, so the pods must share a node.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: private
spec:
  namespaceSelector:
    matchLabels: {kubernetes.io/metadata.name: default}
  device: {bridge: {ifName: br-pods, create: true}}
  deviceClass: {}
  vlan: 10
  subnets: [{cidr: 10.77.13.0/24}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: bridged
spec:
  replicas: 2
  selector:
    matchLabels: {app: bridged}
  template:
    metadata:
      labels: {app: bridged}
    spec:
      terminationGracePeriodSeconds: 1
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels: {app: bridged}
      resourceClaims:
      - {name: net, resourceClaimTemplateName: private}
      containers:
      - name: app
        image: docker.io/library/busybox:1.37
        command: [sleep, "1000000"]
        resources:
          claims: [{name: net}]
