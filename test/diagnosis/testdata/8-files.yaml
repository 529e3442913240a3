# The operator writes the class and the template of these networks, so each fix must be in the network.
# Each selects one namespace, or its template would wait behind those for the namespaces of all other rows.
- name: in files, the namespace is not selected
  ways: [template, limit]
  patch:
    <<: &generated {class: null, template: null, claim: null}
    network: {spec: {deviceClass: {}, namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: absent}}}}
  reasons: [NoNamespaces]
  kind: Mistake
  cause: namespace $ID(, which)? may not join
  fix: "^make the network's namespaceSelector select the namespace $ID: kubectl edit (ndnet $ID)$"
  repair:
  - kubectl ndev describe $ID | grep 'namespaceSelector matches no namespace'
  - "patch $FIX {spec: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: $ID}}}}"
  - kubectl wait $FIX --for=jsonpath='{.status.conditions[?(@.type=="ClassReady")].reason}'=Created --timeout=2m
- name: in files, a pool is misspelled
  ways: [template, limit]
  patch:
    <<: *generated
    network:
      spec:
        deviceClass: {}
        namespaceSelector: &own {matchLabels: {kubernetes.io/metadata.name: $ID}}
        pools: [$IDx]
  reasons: [NoPool]
  kind: Mistake
  cause: "network $ID needs the pool $IDx, but the pools in effect are: $ID$"
  fix: "correct spec.pools of the network: kubectl edit (ndnet $ID)$"
  repair: ["kubectl ndev describe $ID | grep 'correct spec.pools'", "patch $FIX {spec: {pools: [$ID]}}"]
- name: in files, a rail is misspelled
  ways: [template]
  patch: {<<: *generated, network: {spec: {deviceClass: {}, namespaceSelector: *own, pools: null, rails: [{pool: $IDx}]}}}
  kind: Mistake
  cause: network $ID needs the pool $IDx
  fix: "correct spec.rails of the network: kubectl edit (ndnet $ID); .* recreate the pod$"
  repair:
  - "patch $FIX {spec: {rails: [{pool: $ID}]}}"
  - kubectl wait $FIX --for=jsonpath='{.status.observedGeneration}'=2 --timeout=2m
  - kubectl wait $FIX --for=condition=ClassReady --timeout=2m
  - recreate-pod {}
- name: in files, a tenant's template has the network's name
  ways: [template]
  patch:
    class: null
    devices:
      requests: [{name: net, exactly: {deviceClassName: $ID.networkdriver.cilium.io, selectors: [{cel: {expression: "1 > 2"}}]}}]
  before: ["patch ndnet $ID {spec: {deviceClass: {}, namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: $ID}}}}"]
  reasons: [TemplateBlocked]
  kind: Mistake
  cause: no device matches
  fix: ^correct the selector in ResourceClaimTemplate $ID[,;]
- name: in files, macvlan has vfio-pci
  ways: [template, limit]
  patch:
    <<: *generated
    network: {metadata: {labels: {kustomize.toolkit.fluxcd.io/name: networks}}, spec: {namespaceSelector: *own, deviceClass: {driver: vfio-pci}}}
  kind: Mistake
  cause: no device of the pool $ID supports spec.deviceClass.driver of network $ID
  fix: remove spec.deviceClass.(\w+) from the network, in the source from which Flux manages it$
  repair: ["kubectl ndev describe $ID | grep deviceClass.$FIX", "patch ndnet $ID {spec: {deviceClass: {$FIX: null}}}"]
- name: in files, deviceClass is missing
  ways: [template, limit]
  patch: *generated
  kind: Mistake
  cause: network $ID has no deviceClass
  fix: '^add "(.*)" to the spec of network $ID: kubectl edit ndnet $ID;'
  repair: ["patch ndnet $ID {spec: {$FIX}}"]
- name: in files, an older class is in the way
  ways: [limit]
  patch:
    template: null
    class: {metadata: {name: $ID.networkdriver.cilium.io}}
    selector: {expression: 'device.attributes["networkdriver.cilium.io"].pool == "former"'}
  before: ["patch ndnet $ID {spec: {deviceClass: {}, namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: $ID}}}}"]
  reasons: [ClassBlocked]
  kind: Mistake
  cause: "DeviceClass $ID.networkdriver.cilium.io: .*differs"
  fix: ^delete it
  repair: [kubectl delete deviceclass $ID.networkdriver.cilium.io]
- name: in files, the pool refuses NET_RAW
  ways: [limit]
  patch: {<<: *generated, network: {spec: {deviceClass: {}, namespaceSelector: *own}}, pool: {claims: NetworkOnly}}
  kind: Mistake
  cause: NET_RAW
  fix: drop
  repair:
  - "kubectl ndev describe $ID | grep -F 'capabilities: {drop: [NET_RAW]}'"
  - "recreate-pod {container: {securityContext: {capabilities: {drop: [NET_RAW]}}}}"
