# These objects complete networks.yaml with everything that a tenant can write, and that a command reads.
apiVersion: v1
kind: Namespace
metadata: {name: default, labels: {kubernetes.io/metadata.name: default}}
---
apiVersion: v1
kind: Node
metadata: {name: node1}
status: {addresses: [{type: InternalIP, address: 192.168.178.2}]}
---
apiVersion: cilium.io/v2
kind: CiliumNode
metadata: {name: node1}
---
apiVersion: v1
kind: Pod
metadata:
  name: web
  namespace: default
  uid: web
  labels: {app: web}
  annotations: {k8s.v1.cni.cncf.io/networks: 'legacy@net1,vf'}
  ownerReferences: [{apiVersion: v1, kind: a, name: a, uid: a, controller: true}]
spec:
  nodeName: node1
  schedulerName: a
  runtimeClassName: kata
  securityContext: {sysctls: [{name: net.ipv4.conf.net1.rp_filter, value: "0"}]}
  resourceClaims: [{name: net, resourceClaimName: web}]
  containers: [{name: c, image: a, ports: [{name: http, containerPort: 80}], resources: {limits: {example.com/vf: "1"}}}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata:
  name: web
  namespace: default
  ownerReferences: [{apiVersion: v1, kind: Pod, name: web, uid: web, controller: true}]
spec:
  devices:
    requests: [{name: net, exactly: {deviceClassName: lan.networkdriver.cilium.io}}]
    config: [{opaque: {driver: networkdriver.cilium.io, parameters: {network: lan}}}]
status:
  reservedFor: [{resource: pods, name: web, uid: web}]
  allocation:
    devices:
      config: [{source: FromClaim, opaque: {driver: networkdriver.cilium.io, parameters: {network: lan}}}]
      results: [{request: net, driver: networkdriver.cilium.io, pool: node1/vfs, device: 0000-03-00-1}]
  devices:
  - driver: networkdriver.cilium.io
    pool: node1/vfs
    device: 0000-03-00-1
    conditions:
    - {type: Ready, status: "True", reason: Attached, message: a}
    - {type: Healthy, status: "False", reason: NoCarrier, message: a}
    - {type: PolicyEnforced, status: "False", reason: RulesOutdated, message: a}
    networkData: {interfaceName: a, hardwareAddress: a, ips: [192.168.178.9/24]}
    data:
      podUID: web
      config:
        network: lan
        podIfName: a
        mac: a
        pfShare: {vf: a}
        joined:
          policy: {mode: BestEffort, attachments: [default/legacy]}
          vlanProtocol: a
          railIfName: a
          lacks: a
          vf: {linkState: a}
          link: {vrf: {name: a}, sysctlIPv4: {rp_filter: "0"}}
          duplicateAddressDetection: {mode: a}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: held, namespace: default}
status:
  reservedFor: [{resource: pods, name: web, uid: web}]
  allocation: {devices: {results: [{request: net, driver: networkdriver.cilium.io, pool: node1/vfs, device: 0000-03-00-2}]}}
  devices:
  - driver: networkdriver.cilium.io
    pool: node1/vfs
    device: 0000-03-00-2
    conditions: [{type: PolicyEnforced, status: "False", reason: AddressHeld, message: a}]
    networkData: {interfaceName: a, ips: [192.168.178.10/24]}
    data: {podUID: web, config: {network: gone, joined: {policy: {}}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: storage, namespace: default, labels: {networkdriver.cilium.io/network-attachment: "true"}}
spec:
  spec:
    devices:
      requests: [{name: net, exactly: {deviceClassName: vfs}}]
      config: [{opaque: {driver: networkdriver.cilium.io, parameters: {network: storage}}}]
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: default}
spec: {type: LoadBalancer}
status: {loadBalancer: {ingress: [{ip: 192.168.178.50, hostname: a}]}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: agent, namespace: default}
spec: {template: {spec: {containers: [{name: c, image: a}], imagePullSecrets: [{name: a}]}}}
---
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {name: closed, namespace: default, annotations: {k8s.v1.cni.cncf.io/policy-for: legacy}}
spec: {podSelector: {matchLabels: {app: web}}, policyTypes: [Ingress], ingress: [{ports: [{port: http, protocol: TCP}]}]}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: legacy, namespace: default, annotations: {networkdriver.cilium.io/policy: BestEffort}}
spec:
  config: >-
    {"name": "a", "other": "a", "plugins": [
    {"type": "macvlan", "master": "eth1", "mode": "bridge", "mac": "02:00:00:00:00:01", "unknown": "a", "ipam":
    {"type": "whereabouts", "range": "10.7.0.0/24", "gateway": "10.7.0.1", "network_name": "a", "exclude": ["10.7.0.8/32"],
    "routes": [{"dst": "10.8.0.0/24", "gw": "10.7.0.1"}]}},
    {"type": "tuning", "sysctl": {"net.ipv4.conf.IFNAME.arp_notify": "1"}}, {"type": "vrf", "vrfname": "a"},
    {"type": "portmap", "snat": "a"}]}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: vf, namespace: default, annotations: {k8s.v1.cni.cncf.io/resourceName: example.com/vf}}
spec: {config: '{"type": "sriov", "link_state": "auto", "vlanProto": "802.1q", "trust": "on", "ipam": {"type": "nv-ipam", "poolName": "a"}}'}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: nic, namespace: default}
spec: {config: '{"type": "host-device", "device": "eth2", "ipam": {"type": "static", "addresses": [{"address": "10.9.0.1/24"}]}}'}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: other, namespace: default, annotations: {k8s.v1.cni.cncf.io/resourceName: example.com/other}}
spec: {config: '{"type": "sriov"}'}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: plugin, namespace: default}
data:
  config.json: >-
    {"resourceList": [{"resourceName": "vf", "resourcePrefix": "example.com", "deviceType": "netDevice",
    "selectors": {"drivers": ["iavf"], "pfNames": ["eth3"]}}],
    "configList": [{"resourceName": "shared", "selectors": {"ifNames": ["eth1"]}}]}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: vfs, namespace: default}
spec: {hard: {requests.example.com/vf: "1"}}
