apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverClusterConfig
metadata:
  name: nodes-37eba687
spec:
  nodeSelector:
    matchExpressions:
    - key: rack
      operator: In
      values:
      - "7"
  spec:
    deviceManagerConfigs:
      sriov:
        enabled: true
        ifaces:
        - ifName: ens1f0
          mtu: 9000
          vfCount: 4
    pools:
    - attributes:
        network_storage: "true"
      claims: NetworkOnly
      filter:
        deviceManagers:
        - sr-iov
        pfNames:
        - ens1f0
      name: sriov-ens1f0
      unmanaged: true
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: storage
spec:
  mtu: 9000
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: In
      values:
      - blue
      - red
  policyRouting: {}
  pools:
  - sriov-ens1f0
  routes:
  - to: 0.0.0.0/0
  - to: ::/0
  subnets:
  - cidr: 10.1.0.0/24
    gateway: 10.1.0.1
    ranges:
    - from: 10.1.0.10
      to: 10.1.0.99
  - cidr: 2001:db8::/64
    gateway: fe80::1
  vlan: 100
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  labels:
    networkdriver.cilium.io/skip-limit-check: "true"
  name: storage.networkdriver.cilium.io
spec:
  config:
  - opaque:
      driver: networkdriver.cilium.io
      parameters:
        network: storage
        podIfName: storage
  extendedResourceName: networkdriver.cilium.io/storage
  selectors:
  - cel:
      expression: |-
        device.driver == "networkdriver.cilium.io" &&
        device.attributes["networkdriver.cilium.io"].pool in ["sriov-ens1f0"] &&
        device.attributes["networkdriver.cilium.io"].?network_storage.hasValue()
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: storage
  namespace: blue
spec:
  spec:
    devices:
      requests:
      - exactly:
          allocationMode: ExactCount
          count: 1
          deviceClassName: storage.networkdriver.cilium.io
        name: net
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: storage
  namespace: red
spec:
  spec:
    devices:
      requests:
      - exactly:
          allocationMode: ExactCount
          count: 1
          deviceClassName: storage.networkdriver.cilium.io
        name: net
