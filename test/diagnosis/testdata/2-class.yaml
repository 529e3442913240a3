- name: no class
  admitted: [kubectl delete deviceclass $ID]
  reasons: [Unschedulable]
  kind: Mistake
  cause: no DeviceClass
  fix: create
  repair: [create class]
- name: the class has no extended resource
  ways: [limit]
  patch: {class: {spec: {extendedResourceName: null}}}
  reasons: [Unschedulable]
  kind: Mistake
  cause: DeviceClass $ID has no extendedResourceName
  fix: '"(kubectl ndev describe $ID)"'
  repair:
  - "$FIX -n $ID | grep -F '{name: $ID, resourceClaimTemplateName: $ID}'"
  - "recreate-pod {pod: {spec: {resourceClaims: [{name: $ID, resourceClaimTemplateName: $ID}]}},
    container: {resources: {limits: null, claims: [{name: $ID}]}}}"
- name: a selector reads a missing attribute
  patch: {selector: {expression: 'device.attributes["networkdriver.cilium.io"].pfName == "lan0"'}}
  reasons: [FailedScheduling]
  kind: Mistake
  cause: "a selector fail.*no such key: pfName"
  fix: correct the selector
- name: misspelled pool
  patch: {selector: {expression: 'device.attributes["networkdriver.cilium.io"].pool == "typo"'}}
  reasons: [Unschedulable]
  kind: Mistake
  cause: 'no device matches .*"typo"; the node''s pools are: $ID'
  fix: correct the selector in (DeviceClass \w+)
  repair:
  - >-
    patch $FIX {spec: {selectors: [{cel: {expression: 'device.attributes["networkdriver.cilium.io"].pool == "$ID"'}}]}}
- name: no device has the attribute's value
  patch:
    selector: {expression: 'device.attributes["networkdriver.cilium.io"].mtu == 9001'}
    spec: {pools: [{name: unrelated, filter: {deviceManagers: [sr-iov]}}, "@pool"]}
  reasons: [Unschedulable]
  kind: Mistake
  cause: no device matches .*mtu == 9001$
  fix: correct the selector in DeviceClass $ID
- name: the class is for an absent driver
  patch: {selector: {expression: device.driver == "gpu.example.com"}}
  reasons: [Unschedulable]
  kind: Mistake
  cause: no device matches .*gpu.example.com
  fix: check the driver that it names
