# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the VLAN and the subnet.
#
# On the network guarded, pods with role=db accept only port 5432 from pods with role=app, and open no connections.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: guarded
spec:
  namespaceSelector: {}
  pools: [sriov-pool]   # without that pool, write device: {sriov: {ifName: ens1f0, vfCount: 4}} instead
  deviceClass: {}
  vlan: 1051
  subnets:
  - cidr: 10.77.51.0/24
---
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  name: db
  annotations:
    k8s.v1.cni.cncf.io/policy-for: guarded
spec:
  podSelector: {matchLabels: {role: db}}
  policyTypes: [Ingress, Egress]
  ingress:
  - from: [{podSelector: {matchLabels: {role: app}}}]
    ports: [{port: 5432}]
