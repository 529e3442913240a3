apiVersion: v1
kind: Pod
metadata: {name: unclaimed, namespace: default, uid: unclaimed}
spec: {schedulerName: a, resourceClaims: [{name: net, resourceClaimTemplateName: unclaimed}]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: unclaimed, namespace: default}
---
apiVersion: v1
kind: Event
metadata: {name: unclaimed.failedresourceclaimcreation, namespace: default}
involvedObject: {uid: unclaimed}
reason: FailedResourceClaimCreation
message: text
type: Warning
source: {component: a}
---
apiVersion: v1
kind: Pod
metadata: {name: untried, namespace: default, uid: untried}
spec: {schedulerName: a, resourceClaims: [{name: net, resourceClaimName: untried}]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: untried, namespace: default, uid: claim}
spec:
  devices:
    requests: [{name: net, exactly: {deviceClassName: sriov, allocationMode: ExactCount, count: 1, selectors: [{cel: {expression: "true"}}]}}]
---
apiVersion: v1
kind: Pod
metadata: {name: refused, namespace: default, uid: refused}
spec: {schedulerName: a, resourceClaims: [{name: net, resourceClaimName: refused}]}
status: {conditions: [{type: PodScheduled, status: "False", reason: a, message: text}]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: refused, namespace: default, uid: claim}
---
apiVersion: v1
kind: Pod
metadata: {name: allocated, namespace: default, uid: allocated, annotations: {a.networkdriver.cilium.io/mac: a}}
spec: {nodeName: node1, resourceClaims: [{name: net, resourceClaimName: allocated}]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: allocated, namespace: default, uid: claim}
status:
  allocation:
    devices:
      results: [{driver: networkdriver.cilium.io, pool: node1/sriov-pool, device: 0000-03-00-1}]
      config: [{opaque: {driver: networkdriver.cilium.io, parameters: {network: storage}}}]
  reservedFor: [{resource: pods, name: allocated}]
---
apiVersion: v1
kind: Event
metadata: {name: allocated.failedpreparedynamicresources, namespace: default}
involvedObject: {uid: allocated}
reason: FailedPrepareDynamicResources
message: text
---
apiVersion: v1
kind: Pod
metadata: {name: unmounted, namespace: default, uid: unmounted}
spec: {nodeName: node1, resourceClaims: [{name: net, resourceClaimName: unmounted}]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: unmounted, namespace: default, uid: claim}
status:
  allocation:
    devices:
      results: [{driver: networkdriver.cilium.io, pool: node1/sriov-pool, device: 0000-03-00-1}]
  reservedFor: [{resource: pods, name: unmounted}]
---
apiVersion: v1
kind: Event
metadata: {name: unmounted.failedmount, namespace: default}
involvedObject: {uid: unmounted}
reason: FailedMount
message: text
---
apiVersion: v1
kind: Pod
metadata: {name: prepared, namespace: default, uid: prepared}
spec: {nodeName: node1, resourceClaims: [{name: net, resourceClaimName: prepared}]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: prepared, namespace: default, uid: claim}
status:
  allocation:
    devices:
      results: [{driver: networkdriver.cilium.io, pool: node1/sriov-pool, device: 0000-03-00-1}]
  reservedFor: [{resource: pods, name: prepared}]
  devices:
  - driver: networkdriver.cilium.io
    pool: node1/sriov-pool
    device: 0000-03-00-1
    conditions:
    - {type: Ready, status: "False", reason: Prepared, message: text}
---
apiVersion: v1
kind: Event
metadata: {name: prepared.failedcreatepodsandbox, namespace: default}
involvedObject: {uid: prepared}
reason: FailedCreatePodSandBox
message: text
---
apiVersion: v1
kind: Pod
metadata: {name: failed, namespace: default, uid: failed}
spec: {nodeName: node1, resourceClaims: [{name: net, resourceClaimName: failed}]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: failed, namespace: default, uid: claim}
status:
  allocation:
    devices:
      results: [{driver: networkdriver.cilium.io, pool: node1/sriov-pool, device: 0000-03-00-1}]
  reservedFor: [{resource: pods, name: failed}]
  devices:
  - driver: networkdriver.cilium.io
    pool: node1/sriov-pool
    device: 0000-03-00-1
    conditions:
    - {type: Ready, status: "False", reason: Failed, message: text}
---
apiVersion: v1
kind: Pod
metadata: {name: attached, namespace: default, uid: attached, annotations: {storage.networkdriver.cilium.io/mac: a}}
spec: {nodeName: node1, resourceClaims: [{name: net, resourceClaimName: attached}]}
status:
  containerStatuses:
  - {name: a, state: {waiting: {reason: CreateContainerError, message: text}}}
  - {name: b, state: {terminated: {reason: StartError, message: text, finishedAt: "2027-01-01T00:00:00Z"}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: attached, namespace: default, uid: claim}
status:
  allocation:
    devices:
      results: [{driver: networkdriver.cilium.io, pool: node1/sriov-pool, device: 0000-03-00-1}]
      config: [{opaque: {driver: networkdriver.cilium.io, parameters: {network: storage}}}]
  reservedFor: [{resource: pods, name: attached}]
  devices:
  - driver: networkdriver.cilium.io
    pool: node1/sriov-pool
    device: 0000-03-00-1
    conditions:
    - {type: Ready, status: "True", reason: Attached, message: text}
    - {type: Healthy, status: "False", reason: NoCarrier, message: text}
    data: {config: {network: storage, pfShare: {vf: a}}}
    networkData: {interfaceName: a, hardwareAddress: a, ips: [192.0.2.1/29]}
---
apiVersion: v1
kind: Pod
metadata: {name: evicted, namespace: default, uid: evicted, annotations: {k8s.v1.cni.cncf.io/networks: a}}
spec: {nodeName: node1, resourceClaims: [{name: net, resourceClaimName: evicted}]}
status: {phase: Failed, reason: Evicted, message: text}
