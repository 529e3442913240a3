- name: too little CPU
  patch: {container: {resources: {requests: {cpu: 64}}}}
  reasons: [Unschedulable]
  kind: Mistake
  cause: although $ID has its devices free.*Insufficient cpu
  fix: change the requirement
- name: no node has the label
  patch: {pod: {spec: {nodeSelector: {rack: "7"}}}}
  reasons: [Unschedulable]
  kind: Mistake
  cause: no node matches its nodeSelector
  fix: label a node
  repair: [kubectl label node $ID rack=7]
- name: scheduling gate
  patch: {pod: {spec: {schedulingGates: [{name: example.com/queue}]}}}
  reasons: [SchedulingGated]
  kind: Mistake
  cause: scheduling gate example.com/queue
  fix: remove it from spec.schedulingGates
- name: no scheduler
  patch: {pod: {spec: {schedulerName: absent}}}
  kind: Mistake
  cause: the scheduler absent has not tried it
  fix: schedulerName
- name: two limits compete for one link
  ways: [limit]
  patch:
    parent: {links: 1}
    pod:
      spec: {containers: ["@container", {name: b, image: b, resources: {limits: {networkdriver.cilium.io/$ID: 1}}}]}
  kind: Mistake
  <<: &competition {reasons: [Unschedulable], cause: cannot be met together.*more devices, fix: request less}
- name: two requests compete for one link
  ways: [template]
  patch:
    parent: {links: 1}
    devices: {requests: [{name: a, exactly: {deviceClassName: $ID}}, {name: b, exactly: {deviceClassName: $ID}}]}
  kind: Mistake
  <<: *competition
- name: two annotated networks compete for one link
  ways: [annotation]
  patch: {parent: {links: 1}, pod: {metadata: {annotations: {k8s.v1.cni.cncf.io/networks: "$ID,$ID"}}}}
  kind: Mistake
  <<: *competition
- name: a constraint cannot be met
  ways: [template]
  patch: {devices: {constraints: [{matchAttribute: resource.kubernetes.io/pcieRoot}]}}
  reasons: [Unschedulable]
  kind: Mistake
  cause: constraints on resource.kubernetes.io/pcieRoot
  fix: remove the constraints from ResourceClaimTemplate $ID
- name: too little CPU beside an alternative that matches nothing
  ways: [template]
  patch:
    container: {resources: {requests: {cpu: 64}}}
    devices:
      requests:
      - name: net
        firstAvailable:
        - {name: a, deviceClassName: $ID, selectors: [{cel: {expression: "false"}}]}
        - {name: b, deviceClassName: $ID}
  reasons: [Unschedulable]
  kind: Mistake
  cause: Insufficient cpu
  fix: change the requirement
- name: another pod has the claim
  ways: [claim]
  before: [start holder]
  reasons: [ClaimInUse]
  kind: Mistake
  cause: pod holder has
  fix: "Recreate.*run: (.*)"
  repair: [$FIX]
