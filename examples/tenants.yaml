# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of Cilium

# Adapt: the VLANs and namespaces. Create and label the namespaces first (Documentation/multi-tenancy.md).
#
# Two tenants, each with a network that only its own namespace may join. Both networks use the same subnet in different
# VLANs. Set "claims: NetworkOnly" on the pool, or claims can choose any VLAN.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: red
spec:
  namespaceSelector:
    matchLabels:
      networks.example.com/tenant: red
  pools: [sriov-pool]
  vlan: 1201
  subnets:
  - cidr: 10.80.0.0/24
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: server
  namespace: tenant-red
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
      config:
      - requests: [net]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            network: red
            addresses: [10.80.0.10]
            podIfName: net1
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: client
  namespace: tenant-red
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
      config:
      - requests: [net]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            network: red
            addresses: [10.80.0.11]
            podIfName: net1
---
apiVersion: v1
kind: Pod
metadata:
  name: server
  namespace: tenant-red
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: server
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sleep, "1000000"]
    resources:
      claims:
      - name: net
---
apiVersion: v1
kind: Pod
metadata:
  name: client
  namespace: tenant-red
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: client
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sleep, "1000000"]
    resources:
      claims:
      - name: net
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: blue
spec:
  namespaceSelector:
    matchLabels:
      networks.example.com/tenant: blue
  pools: [sriov-pool]
  vlan: 1202
  subnets:
  - cidr: 10.80.0.0/24
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: server
  namespace: tenant-blue
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
      config:
      - requests: [net]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            network: blue
            addresses: [10.80.0.10]
            podIfName: net1
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: client
  namespace: tenant-blue
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
      config:
      - requests: [net]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            network: blue
            addresses: [10.80.0.12]
            podIfName: net1
---
apiVersion: v1
kind: Pod
metadata:
  name: server
  namespace: tenant-blue
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: server
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sleep, "1000000"]
    resources:
      claims:
      - name: net
---
apiVersion: v1
kind: Pod
metadata:
  name: client
  namespace: tenant-blue
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: client
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sleep, "1000000"]
    resources:
      claims:
      - name: net
