# A pod in a PodGroup that reserves the claim for all its pods.
apiVersion: v1
kind: Pod
metadata: {name: member, namespace: default, uid: pod-member}
spec:
  nodeName: node1
  resourceClaims: [{name: net, resourceClaimName: grouped}]
  schedulingGroup: {podGroupName: workers}
  containers: [{name: app, image: x, resources: {claims: [{name: net}]}}]
status: {phase: Pending}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: grouped, namespace: default, uid: claim-grouped}
spec:
  devices:
    requests: [{name: net, exactly: {deviceClassName: sriov, allocationMode: ExactCount, count: 1}}]
status:
  allocation:
    devices: {results: [{request: net, driver: networkdriver.cilium.io, pool: node1/sriov-pool, device: 0000-03-00-2}]}
  reservedFor: [{apiGroup: scheduling.k8s.io, resource: podgroups, name: workers, uid: group-workers}]
