# lan is as "kubectl ndev create" makes it. storage and clash are written by hand, and have no class of their own.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: lan}
spec:
  dhcp: {}
  pools: [macvlan-default]
  namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [default, media]}]}
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: storage}
spec:
  vlan: 100
  pools: [vfs]
  namespaceSelector: {matchLabels: {team: a}}
  subnets: [{cidr: 10.1.0.0/24, ranges: [{from: 10.1.0.10, to: 10.1.0.19}]}, {cidr: "2001:db8::/64"}]
status: {free: "10 IPv4, 2^64 IPv6"}
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: clash}
spec: {vlan: 100, namespaceSelector: {}, subnets: [{cidr: 10.1.0.0/25}]}
status: {conditions: [{type: Ready, status: "False", reason: Conflicting, message: it overlaps network storage}]}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: lan.networkdriver.cilium.io}
spec:
  extendedResourceName: networkdriver.cilium.io/lan
  config: [{opaque: {driver: networkdriver.cilium.io, parameters: {network: lan}}}]
  selectors: [{cel: {expression: 'device.attributes["networkdriver.cilium.io"].pool in ["macvlan-default"]'}}]
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: vfs}
spec:
  selectors: [{cel: {expression: 'device.attributes["networkdriver.cilium.io"].pool == "vfs"'}}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: lan
  namespace: default
  annotations: {networkdriver.cilium.io/network: '{"vlans":[30],"subnets":["192.168.178.0/24"],"mtu":1400}'}
spec: {spec: {devices: {requests: [{name: net, exactly: {deviceClassName: lan.networkdriver.cilium.io}}]}}}
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNodeConfig
metadata: {name: node1}
spec:
  pools:
  - {name: macvlan-default, filter: {deviceManagers: [macvlan], parentIfNames: [default]}}
  - {name: vfs, filter: {deviceManagers: [sr-iov], pfNames: [ens1f0]}}
status:
  conditions: [{type: Ready, status: "True", reason: Serving}]
  pools: [{name: macvlan-default, devices: 1}, {name: vfs, devices: 1}]
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNodeConfig
metadata: {name: node2}
spec:
  pools:
  - {name: macvlan-default, filter: {deviceManagers: [macvlan], parentIfNames: [default]}}
  - {name: vfs, filter: {deviceManagers: [sr-iov], pfNames: [ens1f0]}}
status:
  conditions: [{type: Ready, status: "True", reason: Serving}]
  pools: [{name: macvlan-default, devices: 1}, {name: vfs, devices: 0}]
  pfs: [{name: ens1f0, state: Failed, message: "PF ens1f0: the node has no interface of this name"}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: node1-macvlan-default}
spec:
  driver: networkdriver.cilium.io
  nodeName: node1
  pool: {name: node1/macvlan-default}
  devices:
  - name: macvlan-default
    allowMultipleAllocations: true
    attributes: {pool: {string: macvlan-default}, deviceManager: {string: macvlan}, kernelIfName: {string: eth0}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: node2-macvlan-default}
spec:
  driver: networkdriver.cilium.io
  nodeName: node2
  pool: {name: node2/macvlan-default}
  devices:
  - name: macvlan-default
    allowMultipleAllocations: true
    attributes: {pool: {string: macvlan-default}, deviceManager: {string: macvlan}, kernelIfName: {string: enp3s0}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: node1-vfs}
spec:
  driver: networkdriver.cilium.io
  nodeName: node1
  pool: {name: node1/vfs}
  devices:
  - name: 0000-03-00-1
    allowMultipleAllocations: false
    attributes: {pool: {string: vfs}, deviceManager: {string: sr-iov}, pfName: {string: ens1f0}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: app-extended-resources-x7k2p, namespace: default}
status:
  reservedFor: [{resource: pods, name: app, uid: app}]
  allocation:
    devices:
      config: [{source: FromClass, opaque: {driver: networkdriver.cilium.io, parameters: {network: lan}}}]
      results:
      - {request: net, driver: networkdriver.cilium.io, pool: node1/macvlan-default, device: macvlan-default,
         shareID: aaaaaaaa-0000-4000-8000-000000000001}
  devices:
  - driver: networkdriver.cilium.io
    pool: node1/macvlan-default
    device: macvlan-default
    shareID: aaaaaaaa-0000-4000-8000-000000000001
    data: {podUID: app, config: {network: lan}}
    conditions: [{type: Ready, status: "True", reason: Attached}]
    networkData: {interfaceName: "lan\e[0m", hardwareAddress: "02:00:00:00:00:01", ips: [192.168.178.201/24]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: waiting-extended-resources-x7k2p, namespace: media}
status:
  reservedFor: [{resource: pods, name: waiting, uid: waiting}]
  allocation:
    devices:
      config: [{source: FromClass, opaque: {driver: networkdriver.cilium.io, parameters: {network: lan}}}]
      results:
      - {request: net, driver: networkdriver.cilium.io, pool: node2/macvlan-default, device: macvlan-default,
         shareID: aaaaaaaa-0000-4000-8000-000000000002}
