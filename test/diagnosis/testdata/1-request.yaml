- name: no request
  ways: [limit]
  patch: {container: {resources: null}}
  kind: Mistake
  cause: the pod requests no device
  isNoFault: true
  fix: kubectl ndev describe
- name: misspelled limit
  ways: [limit]
  patch: {container: {resources: {limits: {networkdriver.cilium.io/$ID: null, networkdriver.cilium.io/$IDx: 1}}}}
  reasons: [Unschedulable]
  kind: Mistake
  cause: "limit networkdriver.cilium.io/$IDx: no DeviceClass"
  fix: a limit that exists \(([^,)]+)
  repair: &printedLimit
  - "recreate-pod {pod: {spec: {containers: [{name: app, image: app, resources: {limits: {$FIX: 1}}}]}}}"
- name: misspelled domain of a limit
  ways: [limit]
  patch: {container: {resources: {limits: {networkdriver.cilium.io/$ID: null, networkdriver.cillium.io/$ID: 1}}}}
  reasons: [Unschedulable]
  kind: Mistake
  cause: "limit networkdriver.cillium.io/$ID: no DeviceClass"
  fix: a limit that exists \(([^,)]+)
  repair: *printedLimit
- name: no template
  ways: [template]
  patch: {template: null}
  reasons: [FailedResourceClaimCreation]
  kind: Mistake
  cause: there is no (ResourceClaimT|claim t)emplate $ID
  fix: ^create it in namespace (\w+)
  repair: ["create template {metadata: {namespace: $FIX}}"]
- name: no claim
  ways: [claim]
  patch: {claim: null}
  kind: Mistake
  cause: there is no ResourceClaim $ID
  fix: create it in namespace (\w+)
  repair: ["create claim {metadata: {namespace: $FIX}}"]
- name: the webhook is off
  ways: [annotation]
  patch: {pod: {metadata: {labels: null}}}
  kind: Mistake
  cause: k8s.v1.cni.cncf.io/networks has no effect.*webhook
  fix: multusAnnotations.enabled=true, and recreate the pod
  repair: [recreate-pod]
- name: an annotation on the host network
  ways: [annotation]
  patch: {pod: {spec: {hostNetwork: true}}}
  kind: Mistake
  cause: has no effect on the host network
  fix: without hostNetwork
- name: the networks annotation has changed
  ways: [annotation]
  running: ["kubectl annotate -n $ID pod app --overwrite k8s.v1.cni.cncf.io/networks=$ID,$ID"]
  kind: Mistake
  cause: a later change of the annotation
  fix: recreate the pod
- name: nodeName
  ways: [limit, template]
  patch: {pod: {spec: {nodeName: $ID}}}
  kind: Mistake
  cause: nodeName bypasses the scheduler
  fix: '"(nodeSelector: .*)" in place of nodeName'
  repair: ["recreate-pod {pod: {spec: {$FIX}}}"]
- name: quota of claims
  before:
  - "create quota {spec: {hard: {count/resourceclaims.resource.k8s.io: 1}}}"
  - &counted kubectl wait -n $ID quota/devices --for=jsonpath={.status.used} --timeout=2m
  kind: Mistake
  cause: exceeded its quota .devices
  fix: raise the ResourceQuota
  repair: ["patch quota devices {spec: {hard: {count/resourceclaims.resource.k8s.io: 5}}}"]
- name: quota of templates
  ways: [annotation]
  before: ["create quota {spec: {hard: {count/resourceclaimtemplates.resource.k8s.io: 1}}}", *counted]
  reasons: [FailedNetworkTemplate]
  isSlowToRepeat: true
  kind: Mistake
  cause: "annotated network $ID: .*exceeded its quota .devices"
  fix: raise the ResourceQuota
- name: no container lists the claim
  ways: [template]
  patch: {container: {resources: null}}
  kind: Mistake
  cause: no container lists it
  fix: list it under resources.claims
- name: an address for another network
  patch: {pod: {metadata: {annotations: {lna.networkdriver.cilium.io/address: 10.9.0.12}}}}
  reasons: [Attached]
  kind: Mistake
  cause: lna.networkdriver.cilium.io/address has no effect.* does not join the network lna
  fix: that the pod joins \((\w+)\)
  repair: ["recreate-pod {pod: {metadata: {annotations: {$FIX.networkdriver.cilium.io/address: 10.9.0.12}}}}"]
- name: an address without a request
  ways: [limit]
  patch:
    container: {resources: null}
    pod: {metadata: {annotations: {$ID.networkdriver.cilium.io/address: 10.9.0.12}}}
  kind: Mistake
  cause: does not join the network $ID
  fix: kubectl ndev describe $ID
