# This is the network lan of networks.yaml in another VLAN, beside an object of another kind.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: lan
spec:
  vlan: 31
  dhcp: {}
  pools:
  - macvlan-default
  namespaceSelector:
    matchLabels:
      kubernetes.io/metadata.name: media
---
apiVersion: v1
kind: Namespace
metadata:
  name: media
