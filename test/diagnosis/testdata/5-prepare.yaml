- name: the agent has stopped
  ways: [limit]
  scheduled: [stop agent]
  reasons: [AgentStopped, FailedPrepareDynamicResources]
  kind: Fault
  cause: AgentStopped
  fix: start the node's agent
  repair: [start agent]
- name: the agent has crashed
  <<: &limit {ways: [limit], reasons: [FailedPrepareDynamicResources]}
  scheduled: [kill agent]
  kind: Fault
  cause: is not registered
  fix: start the node's agent
  repair: [start agent]
- name: the NIC is gone
  <<: *limit
  scheduled: [on-node ip link delete lan0, await ConfigNotMet]
  kind: Fault
  cause: "lan0: there is no such interface on the node"
  fix: give the node that NIC again
- name: the device is no longer configured
  ways: [limit]
  scheduled:
  - "patch ndnc $ID {spec: {deviceManagerConfigs: {macvlan: {enabled: false}}}}"
  - kubectl wait ndnc/$ID --for=jsonpath={.status.pools[0].message} --timeout=2m
  reasons: [DeviceGone]
  kind: Fault
  cause: is gone
  fix: recreate the pod
- name: no network
  admitted: [kubectl delete ndnet $ID]
  reasons: [FailedPrepareDynamicResources]
  kind: Mistake
  cause: "network $ID: there is no CiliumNetworkDriverNetwork"
  fix: create
  repair: [create network]
- name: the namespace may not join
  admitted: ["patch ndnet $ID {spec: {namespaceSelector: {matchLabels: {team: secret}}}}"]
  reasons: [FailedPrepareDynamicResources]
  kind: Mistake
  cause: namespace $ID may not join.*team=secret
  fix: "select the namespace $ID.*kubectl edit (ndnet $ID)"
  repair: ["patch $FIX {spec: {namespaceSelector: {matchLabels: {team: null, kubernetes.io/metadata.name: $ID}}}}"]
- name: the claim names the VLAN of another namespace's network
  ways: [template]
  patch: {classParameters: {network: null}, parameters: {vlan: 304}}
  before:
  - "create network {metadata: {name: secret-$ID}, spec: {vlan: 304, namespaceSelector: {matchLabels: {team: secret}}}}"
  reasons: [FailedPrepareDynamicResources]
  kind: Mistake
  cause: VLAN 304 of pool $ID belongs to a network that claims of namespace $ID may not join
  fix: correct .*ResourceClaimTemplate $ID
  needsThisAgent: true
- name: the claim names another network than its class
  ways: [template]
  patch: {parameters: {network: $ID-b}}
  before: ["create network {metadata: {name: $ID-b}, spec: {vlan: 305}}"]
  reasons: [FailedPrepareDynamicResources]
  kind: Mistake
  cause: device class $ID serves only the network $ID
  fix: correct .*ResourceClaimTemplate $ID
  needsThisAgent: true
- name: the network has other pools
  <<: *limit
  patch: {network: {spec: {pools: [$ID-b]}}}
  kind: Mistake
  cause: from pool $ID, but spec.pools allows only
  fix: "add the device's pool to the network: kubectl edit (.*)"
  repair: ["patch $FIX {spec: {pools: [$ID]}}"]
- name: the network overlaps another
  ways: [limit]
  patch: {network: null}
  before: ["create network {metadata: {name: a-secret-$ID}}", create network, await Conflicting]
  reasons: [Conflicting, FailedPrepareDynamicResources]
  kind: Fault
  cause: the older network a-secret-$ID has addresses
  fix: kubectl edit ndnet $ID
- name: another network has left an address behind
  ways: [limit]
  before: [create address, create network, await AddressesInUse]
  running: ["! kubectl get ndaddr $ID.10.19.0.10"]
  patch: {network: null, subnet: &leftover {cidr: 10.19.0.0/24, ranges: [{from: 10.19.0.10, to: 10.19.0.11}]}}
  reasons: [AddressesInUse]
- name: another network has left the static IP behind
  ways: [template]
  patch: {network: null, subnet: *leftover, parameters: {addresses: [10.19.0.10]}}
  before: [create address, create network, await AddressesInUse]
  reasons: [FailedPrepareDynamicResources]
  kind: Fault
  cause: 10.19.0.10 is used by a pod in another namespace
  fix: request another address
- name: no subnet selects the node
  <<: *limit
  patch: {subnet: {nodeSelector: {matchLabels: {rack: "9"}}}}
  kind: Fault
  cause: no subnet selects this node
  fix: nodeSelector
- name: the node has no prefix
  ways: [limit]
  patch: {subnet: {ranges: null, perNode: {source: Listed}}}
  reasons: [NotListed, FailedPrepareDynamicResources]
  kind: Fault
  cause: this node has no prefix.*list one in
  fix: verify the quoted advice
- name: the network is full
  ways: [limit]
  patch: {subnet: {ranges: [{from: 10.9.0.10, to: 10.9.0.10}]}}
  before: [start holder]
  reasons: [WaitsForAddress]
  kind: Fault
  cause: no address is
  fix: delete a pod that has an address
  repair: [kubectl delete pod -n $ID holder]
- name: the static IP is taken
  ways: [template]
  patch: {parameters: {addresses: [10.9.0.12]}}
  before: [start holder]
  reasons: [WaitsForAddress]
  kind: Mistake
  cause: address 10.9.0.12 is taken by pod $ID/holder
  fix: another address
- name: the static IP is outside the subnet
  <<: &template {ways: [template], reasons: [FailedPrepareDynamicResources]}
  patch: {parameters: {addresses: [10.8.0.12]}}
  kind: Mistake
  cause: 10.8.0.12 is in none of the network's subnets
  fix: choose an address in 10.9.0.0/24
- name: the address annotation is malformed
  <<: *limit
  patch: {pod: {metadata: {annotations: {$ID.networkdriver.cilium.io/address: 10.9.0}}}}
  kind: Mistake
  cause: annotation $ID.networkdriver.cilium.io/address.*10.9.0
  fix: correct or remove that annotation
- name: the annotation's name is misspelled
  <<: *limit
  patch: {pod: {metadata: {annotations: {$ID.networkdriver.cilium.io/adress: 10.9.0.12}}}}
  kind: Mistake
  cause: adress.*is unknown
  fix: /address or /mac
- name: the network allows no chosen MAC address
  <<: *limit
  patch:
    pod: {metadata: {annotations: {$ID.networkdriver.cilium.io/mac: "02:00:00:00:00:07"}}}
  kind: Mistake
  cause: does not let pods choose a MAC address
  fix: (allowChosenMAC)
  needsThisAgent: true
  repair: ["patch ndnet $ID {spec: {$FIX: true}}"]
- name: unknown parameter in the class
  <<: *limit
  patch: {classParameters: {vlna: 7}}
  kind: Mistake
  cause: vlna
  fix: DeviceClass $ID
- name: invalid parameter in the claim
  <<: *template
  patch: {parameters: {mtu: 5}}
  kind: Mistake
  cause: mtu
  fix: ResourceClaimTemplate $ID
- name: misspelled driver
  ways: [template]
  patch: {devices: {config: [{opaque: {driver: networkdriver.cillium.io, parameters: {mtu: 1400}}}]}}
  reasons: [ParametersIgnored]
  kind: Mistake
  cause: networkdriver.cillium.io
  fix: correct the
- name: the pool restricts claims
  <<: *template
  patch: {pool: {claims: None, podCapabilities: NetRaw}, parameters: {mtu: 1400}}
  kind: Mistake
  cause: claims may not have parameters
  fix: ResourceClaimTemplate $ID
- name: NET_ADMIN
  <<: *limit
  patch:
    pool: {claims: NetworkOnly, podCapabilities: NetRaw}
    container: {securityContext: {capabilities: {add: [NET_ADMIN]}}}
  kind: Mistake
  cause: container app has NET_ADMIN
  fix: "set the pool's (podCapabilities: \\w+)"
  repair: ["patch ndnc $ID {spec: {pools: [{name: $ID, filter: {}, claims: NetworkOnly, $FIX}]}}"]
- name: the MTU is too large
  <<: *limit
  patch: {network: {spec: {mtu: 9000}}}
  kind: Fault
  cause: 9000 is more than the MTU
  fix: lower it
  repair: ["patch ndnet $ID {spec: {mtu: 1500}}"]
- name: the bridge has no VLAN filtering
  <<: *limit
  patch:
    spec: {deviceManagerConfigs: {bridge: {enabled: true, parents: [{ifName: br0, links: 8}]}}}
    pool: {filter: {deviceManagers: [bridge]}}
    network: {spec: {vlan: 30}}
  boot: [on-node ip link add br0 up type bridge, start agent, await Serving]
  kind: Fault
  cause: the bridge br0 does not separate VLANs
  fix: "on the node, run: ip link set br0 type bridge vlan_filtering 1"
- name: the MAC address is taken
  <<: *template
  patch: {network: {spec: {allowChosenMAC: true}}, parameters: {mac: "02:00:00:00:00:07"}}
  before: [start holder]
  kind: Mistake
  cause: 02:00:00:00:00:07 is in use
  fix: choose another address
- name: a bond without a mode
  <<: *template
  patch: {parameters: {bond: {}}}
  kind: Mistake
  cause: "bond: mode must be"
  fix: ResourceClaimTemplate $ID
- name: the device has left its pool
  <<: *limit
  scheduled:
  - "patch ndnc $ID {spec: {pools: [{name: other, filter: {}}]}}"
  - kubectl wait ndnc/$ID --for=jsonpath={.status.pools[0].name}=other --timeout=2m
  kind: Fault
  cause: any more
  fix: make the pool's filter match it again
- name: the network lists other namespaces
  <<: *limit
  patch:
    network:
      spec:
        namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [secret-$ID]}]}
  before: [create ciliumNode, kubectl create namespace secret-$ID]
  kind: Mistake
  cause: namespace $ID may not join
  fix: "run: (kubectl ndev set $ID --namespaces secret-$ID,$ID)"
  repair: [$FIX]
- name: adminAccess
  <<: *template
  patch:
    namespace: {metadata: {labels: {resource.kubernetes.io/admin-access: "true"}}}
    devices: {requests: [{name: net, exactly: {deviceClassName: $ID, adminAccess: true}}]}
  kind: Mistake
  cause: adminAccess to device .* is not supported
  fix: ResourceClaimTemplate $ID
