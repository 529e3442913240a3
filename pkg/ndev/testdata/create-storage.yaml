apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: storage
spec:
  device:
    nodeSelector:
      matchExpressions:
      - key: rack
        operator: In
        values:
        - "7"
    sriov:
      ifName: ens1f0
      vfCount: 4
  deviceClass: {}
  mtu: 9000
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: In
      values:
      - blue
      - red
  policyRouting: {}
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
