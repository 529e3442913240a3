apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverClusterConfig
metadata:
  name: all-nodes
spec:
  spec:
    deviceManagerConfigs:
      macvlan:
        enabled: true
        parents:
        - ifName: eth0
          links: 110
    pools:
    - claims: NetworkOnly
      filter:
        deviceManagers:
        - macvlan
        parentIfNames:
        - eth0
      name: macvlan-eth0
      podCapabilities: NetRaw
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: lan
spec:
  dhcp:
    sendHostname: true
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: In
      values:
      - default
  pools:
  - macvlan-eth0
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  labels:
    networkdriver.cilium.io/skip-limit-check: "true"
  name: lan.networkdriver.cilium.io
spec:
  config:
  - opaque:
      driver: networkdriver.cilium.io
      parameters:
        network: lan
        podIfName: lan
  extendedResourceName: networkdriver.cilium.io/lan
  selectors:
  - cel:
      expression: |-
        device.driver == "networkdriver.cilium.io" &&
        device.attributes["networkdriver.cilium.io"].pool in ["macvlan-eth0"]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: lan
  namespace: default
spec:
  spec:
    devices:
      requests:
      - exactly:
          allocationMode: ExactCount
          count: 1
          deviceClassName: lan.networkdriver.cilium.io
        name: net
