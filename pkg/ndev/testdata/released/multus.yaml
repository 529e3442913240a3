# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# One object of each kind that the converter reads.
apiVersion: sriovnetwork.openshift.io/v1
kind: SriovNetworkNodePolicy
metadata: {name: fast, namespace: sriov}
spec:
  resourceName: fast_vfs
  nodeSelector: {example.com/fast: "true"}
  numVfs: 8
  mtu: 9000
  nicSelector: {vendor: "8086", pfNames: ["ens1f0#0-3"]}
---
apiVersion: sriovnetwork.openshift.io/v1
kind: SriovNetworkNodePolicy
metadata: {name: verbs, namespace: sriov}
spec:
  resourceName: verbs
  nodeSelector: {example.com/fast: "true"}
  numVfs: 2
  isRdma: true
  nicSelector: {vendor: 15b3, rootDevices: ["0000:41:00.0"]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: sriovdp-config, namespace: kube-system}
data:
  config.json: |
    {"resourceList": [{"resourceName": "packets", "resourcePrefix": "example.com", "selectors": [
      {"drivers": ["vfio-pci"], "pfNames": ["ens2f0"], "needVhostNet": true, "linkTypes": ["ether"]},
      {"drivers": ["vfio-pci"], "pciAddresses": ["0000:05:10.0"], "needVhostNet": true, "linkTypes": ["ether"]}
    ]}]}
---
apiVersion: sriovnetwork.openshift.io/v1
kind: SriovNetwork
metadata: {name: storage, namespace: sriov}
spec:
  networkNamespace: red
  resourceName: fast_vfs
  vlan: 40
  vlanQoS: 3
  trust: "on"
  maxTxRate: 500
  ipam: |
    {"type": "whereabouts", "range": "192.0.2.16-192.0.2.99/24", "exclude": ["192.0.2.32/30"], "gateway": "192.0.2.1",
     "routes": [{"dst": "0.0.0.0/0"}, {"dst": "198.18.0.0/15"}]}
  metaPlugins: |
    {"type": "tuning", "sysctl": {"net.ipv4.conf.IFNAME.arp_ignore": "1", "net.core.somaxconn": "512"}}
---
apiVersion: whereabouts.cni.cncf.io/v1alpha1
kind: IPPool
metadata: {name: 192.0.2.0-24, namespace: kube-system}
spec:
  range: 192.0.2.0/24
  allocations: {"17": {podref: red/a}, "18": {podref: red/b}, "40": {podref: red/c}}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: office, namespace: default}
spec:
  config: |
    {"cniVersion": "1.0.0", "plugins": [
      {"type": "macvlan", "master": "eno2.300", "capabilities": {"ips": true},
       "ipam": {"type": "static", "routes": [{"dst": "10.8.0.0/16", "gw": "203.0.113.1"}]}},
      {"type": "tuning", "mtu": 1400}
    ]}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: leg
  namespace: red
  annotations: {k8s.v1.cni.cncf.io/resourceName: openshift.io/fast_vfs}
spec:
  config: '{"type": "sriov", "vlan": 41, "spoofchk": "off", "ipam": {}}'
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: pair, namespace: red}
spec:
  config: |
    {"type": "bond", "mode": "active-backup", "miimon": "100", "failOverMac": 1, "linksInContainer": true,
     "links": [{"name": "net1"}, {"name": "net2"}], "ipam": {"type": "host-local", "subnet": "198.51.100.0/24"}}
---
apiVersion: v1
kind: Pod
metadata:
  name: bonded
  namespace: red
  annotations: {k8s.v1.cni.cncf.io/networks: "leg, leg, pair@bond0"}
spec:
  containers: [{name: app, image: app}]
