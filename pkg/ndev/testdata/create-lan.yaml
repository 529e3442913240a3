apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: lan
spec:
  device:
    macvlan:
      ifName: eth0
  deviceClass: {}
  dhcp:
    sendHostname: true
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: In
      values:
      - default
