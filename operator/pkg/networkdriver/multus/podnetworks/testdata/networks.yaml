# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# The objects that replace the NetworkAttachmentDefinitions of the tests.
{apiVersion: v1, kind: Namespace, metadata: {name: red, labels: {tenant: red}}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: blue}}
---
{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: vf}, spec: {}}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: dpdk}
spec: {config: [{opaque: {driver: nics.example.com, parameters: {driver: vfio-pci}}}]}
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: storage}
spec:
  namespaceSelector: {}
  vlan: 7
  subnets: [{cidr: 192.0.2.0/24, gateway: 192.0.2.1}, {cidr: "2001:db8::/64"}]
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: red}
spec: {namespaceSelector: {matchLabels: {tenant: red}}, vlan: 8}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  namespace: red
  name: storage
  labels: {networkdriver.cilium.io/network-attachment: "true"}
  annotations: {k8s.v1.cni.cncf.io/resourceName: example.com/vf}
spec:
  spec:
    devices:
      requests: [{name: net, exactly: {deviceClassName: vf}}]
      config:
      - {requests: [net], opaque: {driver: networkdriver.cilium.io, parameters: {network: storage}}}
      - {opaque: {driver: networkdriver.cilium.io, parameters: {network: overridden}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {namespace: red, name: private, labels: {networkdriver.cilium.io/network-attachment: "true"}}
spec:
  spec:
    devices:
      requests: [{name: net, exactly: {deviceClassName: vf}}]
      config: [{opaque: {driver: networkdriver.cilium.io, parameters: {network: red}}}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  namespace: red
  name: static
  labels: {networkdriver.cilium.io/network-attachment: "true"}
  annotations: {networkdriver.cilium.io/all-namespaces: "true"}
spec:
  spec:
    devices:
      requests: [{name: net, exactly: {deviceClassName: vf}}]
      config: [{opaque: {driver: networkdriver.cilium.io, parameters: {routes: [{to: 10.0.0.0/8, via: 198.51.100.9}]}}}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  namespace: red
  name: plain
  labels: {networkdriver.cilium.io/network-attachment: "true"}
  annotations: {k8s.v1.cni.cncf.io/resourceName: example.com/vf}
spec: {spec: {devices: {requests: [{name: net, exactly: {deviceClassName: vf}}]}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {namespace: red, name: dpdk, labels: {networkdriver.cilium.io/network-attachment: "true"}}
spec: {spec: {devices: {requests: [{name: net, exactly: {deviceClassName: dpdk}}]}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {namespace: red, name: two, labels: {networkdriver.cilium.io/network-attachment: "true"}}
spec: {spec: {devices: {requests: [{name: net, exactly: {deviceClassName: vf, count: 2}}]}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {namespace: red, name: unlabeled}
spec: {spec: {devices: {requests: [{name: net, exactly: {deviceClassName: vf}}]}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  namespace: red
  name: bond
  labels: {networkdriver.cilium.io/network-attachment: "true"}
  annotations: {networkdriver.cilium.io/bond-links: "net1,net2"}
spec:
  spec:
    devices:
      constraints: [{matchAttribute: example.com/rail}]
      config: [{opaque: {driver: networkdriver.cilium.io, parameters: {network: storage, bond: {mode: ActiveBackup}}}}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {namespace: red, name: fixed, labels: {networkdriver.cilium.io/network-attachment: "true"}}
spec:
  spec:
    devices:
      requests: [{name: net, exactly: {deviceClassName: vf}}]
      config: [{opaque: {driver: networkdriver.cilium.io, parameters: {network: storage, ipv4Addr: 192.0.2.9}}}]
