# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the label, the NICs, the class of the GPUs' DRA driver and the image.
#
# A pod with eight GPUs and eight RDMA rails. This example has never run.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverClusterConfig
metadata: {name: rails}
spec:
  nodeSelector: {matchLabels: {node-role: gpu}}
  spec:
    deviceManagerConfigs: {netdev: {enabled: true}}
    pools:   # In shared mode, add allowSharedRDMA: true to each.
    - {name: rail0, filter: {ifNames: [roce0], policyRouted: true}}
    - {name: rail1, filter: {ifNames: [roce1], policyRouted: true}}
    - {name: rail2, filter: {ifNames: [roce2], policyRouted: true}}
    - {name: rail3, filter: {ifNames: [roce3], policyRouted: true}}
    - {name: rail4, filter: {ifNames: [roce4], policyRouted: true}}
    - {name: rail5, filter: {ifNames: [roce5], policyRouted: true}}
    - {name: rail6, filter: {ifNames: [roce6], policyRouted: true}}
    - {name: rail7, filter: {ifNames: [roce7], policyRouted: true}}
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: fabric}
spec:
  namespaceSelector: {}
  deviceClass: {rdma: true}
  mtu: 9000
  rdma: {trafficClass: 106}
  rails:
  - pool: rail0
  - pool: rail1
  - pool: rail2
  - pool: rail3
  - pool: rail4
  - pool: rail5
  - pool: rail6
  - pool: rail7
  subnets:   # To keep the NICs' addresses, omit these, and add keepAddresses: true beside rdmaEnv.
  - {pool: rail0, cidr: 172.24.0.0/16, perNode: {prefixLength: 31, gatewayOffset: 0}}
  - {pool: rail1, cidr: 172.25.0.0/16, perNode: {prefixLength: 31, gatewayOffset: 0}}
  - {pool: rail2, cidr: 172.26.0.0/16, perNode: {prefixLength: 31, gatewayOffset: 0}}
  - {pool: rail3, cidr: 172.27.0.0/16, perNode: {prefixLength: 31, gatewayOffset: 0}}
  - {pool: rail4, cidr: 172.28.0.0/16, perNode: {prefixLength: 31, gatewayOffset: 0}}
  - {pool: rail5, cidr: 172.29.0.0/16, perNode: {prefixLength: 31, gatewayOffset: 0}}
  - {pool: rail6, cidr: 172.30.0.0/16, perNode: {prefixLength: 31, gatewayOffset: 0}}
  - {pool: rail7, cidr: 172.31.0.0/16, perNode: {prefixLength: 31, gatewayOffset: 0}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: whole-node}
spec:
  spec:
    devices:
      requests:
      - {name: gpus, exactly: {deviceClassName: gpu.example.com, allocationMode: ExactCount, count: 8}}
      - {name: nics, exactly: {deviceClassName: fabric.networkdriver.cilium.io, allocationMode: ExactCount, count: 8}}
      config:
      - {requests: [nics], opaque: {driver: networkdriver.cilium.io, parameters: {rdmaEnv: true}}}
---
apiVersion: v1
kind: Pod
metadata: {name: trainer}
spec:
  resourceClaims: [{name: devices, resourceClaimTemplateName: whole-node}]
  containers:
  - name: trainer
    image: docker.io/library/busybox:1.37
    command: [sleep, "1000000"]
    env: [{name: NCCL_SOCKET_IFNAME, value: eth0}]   # NCCL must not bootstrap over a rail
    volumeMounts: [{name: shm, mountPath: /dev/shm}]
    resources: {claims: [{name: devices}]}
  volumes: [{name: shm, emptyDir: {medium: Memory}}]   # NCCL needs more than the default 64 MiB
