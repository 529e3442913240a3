# What the plugin reads of the quick start's cluster while its three pods run.
apiVersion: v1
kind: Namespace
metadata: {name: default, labels: {kubernetes.io/metadata.name: default}}
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: lan}
spec:
  dhcp: {sendHostname: true}
  pools: [macvlan-default]
  namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [default]}]}
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: storage}
spec:
  vlan: 100
  subnets: [{cidr: 10.1.0.0/24}]
  pools: [sriov-pool]
  namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [default]}]}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: lan.networkdriver.cilium.io}
spec:
  extendedResourceName: networkdriver.cilium.io/lan
  config: [{opaque: {driver: networkdriver.cilium.io, parameters: {network: lan}}}]
  selectors: [{cel: {expression: 'device.attributes["networkdriver.cilium.io"].pool in ["macvlan-default"]'}}]
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNodeConfig
metadata: {name: node1}
spec:
  pools: [{name: macvlan-default, filter: {deviceManagers: [macvlan], parentIfNames: [default]}}]
status:
  conditions: [{type: Ready, status: "True", reason: Serving}]
  pools: [{name: macvlan-default, devices: 1}]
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
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNodeConfig
metadata: {name: node2}
spec:
  pools: [{name: macvlan-default, filter: {deviceManagers: [macvlan], parentIfNames: [default]}}]
status:
  conditions: [{type: Ready, status: "True", reason: Serving}]
  pools: [{name: macvlan-default, devices: 1}]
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
    attributes: {pool: {string: macvlan-default}, deviceManager: {string: macvlan}, kernelIfName: {string: eth0}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: node1-sriov-pool}
spec:
  driver: networkdriver.cilium.io
  nodeName: node1
  pool: {name: node1/sriov-pool}
  devices:
  - {name: 0000-03-00-1, attributes: {pool: {string: sriov-pool}, deviceManager: {string: sr-iov}}}
  - {name: 0000-03-00-2, attributes: {pool: {string: sriov-pool}, deviceManager: {string: sr-iov}}}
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
    networkData: {interfaceName: lan, hardwareAddress: "7a:1c:40:9e:52:0b", ips: [192.168.1.117/24]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: server-storage-x7k2p, namespace: default}
status:
  reservedFor: [{resource: pods, name: server, uid: server}]
  allocation:
    devices:
      config: [{source: FromClass, opaque: {driver: networkdriver.cilium.io, parameters: {network: storage}}}]
      results: [{request: net, driver: networkdriver.cilium.io, pool: node1/sriov-pool, device: 0000-03-00-1}]
  devices:
  - driver: networkdriver.cilium.io
    pool: node1/sriov-pool
    device: 0000-03-00-1
    data: {podUID: server, config: {network: storage}}
    conditions: [{type: Ready, status: "True", reason: Attached}]
    networkData: {interfaceName: storage, ips: [10.1.0.23/24]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: client-storage-x7k2p, namespace: default}
status:
  reservedFor: [{resource: pods, name: client, uid: client}]
  allocation:
    devices:
      config: [{source: FromClass, opaque: {driver: networkdriver.cilium.io, parameters: {network: storage}}}]
      results: [{request: net, driver: networkdriver.cilium.io, pool: node1/sriov-pool, device: 0000-03-00-2}]
  devices:
  - driver: networkdriver.cilium.io
    pool: node1/sriov-pool
    device: 0000-03-00-2
    data: {podUID: client, config: {network: storage}}
    conditions: [{type: Ready, status: "True", reason: Attached}]
    networkData: {interfaceName: storage, ips: [10.1.0.148/24]}
