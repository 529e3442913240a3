- name: no NodeConfig
  patch: {config: null}
  boot: [start agent]
  reasons: [Unschedulable]
  kind: Mistake
  cause: "on $ID: there is no NodeConfig"
  fix: create a NodeConfig
  repair: [create config]
- name: the ClusterConfig selects no node
  ways: [limit]
  patch: {config: null}
  boot: [start agent, create ciliumNode, "create clusterConfig {spec: {nodeSelector: {matchLabels: {rack: $ID}}}}"]
  reasons: [NoMatchingNodes, Unschedulable]
  kind: Fault
  cause: ClusterConfig $ID selects no node
  fix: label the node
  repair: [kubectl label node/$ID ciliumnode/$ID rack=$ID]
- name: the node has no CiliumNode
  ways: [limit]
  patch: {config: null}
  boot: [start agent, create clusterConfig]
  reasons: [NoMatchingNodes, Unschedulable]
  kind: Fault
  cause: ClusterConfig $ID selects the node, but the operator has not applied it
  fix: ciliumNodes.create=true
  repair: [create ciliumNode]
- name: the ClusterConfig is in conflict
  ways: [limit]
  patch: {config: null}
  boot:
  - start agent
  - create ciliumNode
  - "create clusterConfig {metadata: {name: a-$ID}, spec: {spec: {pools: [{name: other, filter: {}}]}}}"
  - await Serving
  - create clusterConfig
  reasons: [configurationConflict, Unschedulable]
  kind: Fault
  cause: ClusterConfig $ID is not in effect.*a-$ID
  fix: kubectl edit ndcc $ID
- name: no agent
  boot: []
  reasons: [Unschedulable]
  kind: Fault
  cause: "on $ID: no agent has reported"
  fix: start the node's agent
  repair: [start agent]
- name: NRI is off
  ways: [limit]
  boot: [mv $DIR/nri.sock $DIR/off.sock, start agent]
  reasons: [WaitingForNRI]
  kind: Fault
  cause: NRI socket .* does not exist
  fix: enable NRI
  repair: [mv $DIR/off.sock $DIR/nri.sock]
- name: kubelet does not register the driver
  ways: [limit]
  boot: [start agent without kubelet]
  reasons: [Registering]
  kind: Fault
  cause: Registering.*kubelet
  fix: agent.kubeletRootDir
- name: the registration has failed
  ways: [limit]
  patch: {spec: {draRegistrationMaxAttempts: 1, draRegistrationTimeout: 1}}
  boot: [start agent without kubelet]
  reasons: [RegistrationFailed]
  kind: Fault
  cause: kubelet has not registered the driver
  fix: agent.kubeletRootDir
- name: the node lacks the NIC
  patch: {parent: {ifName: eth9}}
  reasons: [ConfigNotMet, Unschedulable]
  kind: Fault
  cause: eth9 is not an interface of the node
  fix: kubectl edit (ndnc $ID)
  repair: &eightLinks ["patch $FIX {spec: {deviceManagerConfigs: {macvlan: {parents: [{ifName: lan0, links: 8}]}}}}"]
- name: the node lacks the PF
  patch:
    spec: {deviceManagerConfigs: {sriov: {enabled: true, ifaces: [{ifName: eth9, vfCount: 2}]}}}
    pool: {filter: {deviceManagers: [sr-iov], pfNames: [eth9]}}
  reasons: [ConfigNotMet, Unschedulable]
  kind: Fault
  cause: "PF eth9: the node has no interface of this name"
  fix: kubectl edit ndnc $ID
- name: the node has no default route
  ways: [limit]
  patch: {parent: {ifName: default}, pool: {filter: {parentIfNames: [default]}}}
  reasons: [Unschedulable]
  kind: Fault
  cause: default route
  fix: NIC
- name: the device manager is off
  patch: {spec: {deviceManagerConfigs: {macvlan: {enabled: false}}}}
  reasons: [Unschedulable]
  kind: Fault
  cause: no device manager of this pool is running
  fix: "set (enabled: true)"
  repair: ["patch ndnc $ID {spec: {deviceManagerConfigs: {macvlan: {$FIX}}}}"]
- name: another pool has the device
  patch: {spec: {pools: [{name: a, filter: {}}, "@pool"]}}
  reasons: [PoolConflict, Unschedulable]
  kind: Fault
  cause: all matching devices are in other pools
  fix: make the filters disjoint
- name: the NIC is down
  before: [on-node ip link set lan0 down, await networkdriver.cilium.io/pf-down]
  reasons: [Unschedulable]
  kind: Fault
  cause: "on $ID: lan0 is down"
  fix: "on the node, run: (.*)"
  repair: [on-node $FIX]
- name: the NIC has no carrier
  before: [on-lan ip link set port down, await networkdriver.cilium.io/no-carrier]
  reasons: [Unschedulable, PoolUnhealthy]
  kind: Fault
  cause: "on $ID: lan0 has no carrier"
  fix: cable
- name: a rule taints the device
  admitted: [create taintRule]
  reasons: [Unschedulable]
  kind: Fault
  cause: the taint example.com/repair
  fix: delete the rule
- name: the parent is full
  patch: {parent: {links: 1}}
  before: [start holder]
  reasons: [Unschedulable]
  kind: Fault
  cause: in use
  fix: "raise the parent's links: kubectl edit (.*)"
  repair: *eightLinks
- name: a refused pod holds the device
  ways: [limit]
  patch:
    parent: {links: 1}
    network: {spec: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: $ID}}}}
  before:
  - "create namespace {metadata: {name: $ID-b}}"
  - "create pod {metadata: {name: holder, namespace: $ID-b}}"
  - kubectl wait -n $ID-b pod/holder --for=condition=PodScheduled --timeout=2m
  reasons: [Unschedulable]
  kind: Fault
  cause: pods of namespace $ID-b hold some, although they may not join the network $ID
  fix: set a quota with "(kubectl create quota [^"]*=0)", and delete those pods
  repair: [$FIX, kubectl delete pod -n $ID-b holder]
- name: the named node is full
  ways: [annotation]
  patch: {parent: {links: 1}, pod: {spec: {nodeName: $ID}}}
  before: [start holder]
  reasons: [FailedNetworkAllocation]
  kind: Fault
  cause: in use
  fix: delete a pod that has one
  repair: [kubectl delete pod -n $ID holder]
- name: two devices of one parent
  ways: [limit, template] # An annotation has no count.
  count: 2
  reasons: [Unschedulable]
  kind: Mistake
  cause: it asks for 2 devices, but the node has only 1
  fix: use 2 requests of one device each.*or lower the number to 1
  repair: [kubectl delete resourceclaimtemplate -n $ID $ID, recreate-pod, create template]
- name: only another node has the device
  patch: {pod: {spec: {nodeSelector: {row: $ID-b}}}}
  before: ["create node {metadata: {name: $ID-b, labels: {row: $ID-b}}}"]
  reasons: [Unschedulable]
  kind: Mistake
  cause: "on $ID-b: there is no NodeConfig"
  fix: nodeSelector or affinity allow a node with free devices \((\w+)\)
  repair: ["recreate-pod {pod: {spec: {nodeSelector: {kubernetes.io/hostname: $FIX}}}}"]
- name: the node with the device is cordoned
  before: ["create node {metadata: {name: $ID-b}}", kubectl cordon $ID]
  reasons: [Unschedulable]
  kind: Fault
  cause: "on $ID: the node is cordoned"
  fix: "run: (.*)"
  repair: [$FIX]
- name: the node is tainted
  patch: {node: {spec: {taints: [{key: gpu, effect: NoSchedule}]}}}
  reasons: [Unschedulable]
  kind: Mistake
  cause: does not tolerate the node's taint gpu:NoSchedule
  fix: add a toleration
- name: Cilium's agent restarts
  ways: [limit]
  patch: {node: {spec: {taints: [{key: node.cilium.io/agent-not-ready, effect: NoSchedule}]}}}
  reasons: [Unschedulable]
  kind: Fault
  cause: Cilium's agent on the node is not ready
  fix: wait for Cilium's agent
- name: only the control plane has a NodeConfig
  ways: [limit]
  before:
  - "create node {metadata: {name: $ID-b}}"
  - kubectl taint node $ID node-role.kubernetes.io/control-plane:NoSchedule
  reasons: [Unschedulable]
  kind: Mistake
  cause: "on $ID-b: there is no NodeConfig"
  fix: create a NodeConfig
- name: the node with the pool is cordoned and has no agent
  ways: [limit]
  boot: ["create node {metadata: {name: $ID-b}}", kubectl cordon $ID]
  reasons: [Unschedulable]
  kind: Fault
  cause: "on $ID: the node is cordoned"
  fix: kubectl uncordon $ID
- name: the node is not in the node group
  ways: [limit]
  patch: {config: null}
  boot:
  - start agent
  - create ciliumNode
  - 'create clusterConfig {spec: {spec: {pools: []},
    nodeGroups: [{name: a, nodeSelector: {matchLabels: {gpu: a}}, patch: "@spec"}]}}'
  reasons: [Serving, Unschedulable]
  kind: Mistake
  cause: only for the nodes with the labels gpu=a
  fix: give those labels
  repair: [kubectl label node/$ID ciliumnode/$ID gpu=a]
- name: the ClusterConfig is invalid
  ways: [limit]
  patch: {config: null}
  boot:
  - create ciliumNode
  - "create clusterConfig {spec: {nodeGroups: [{name: a, nodeSelector: {matchLabels: {row: $ID}}, patch: {pols: []}}]}}"
  reasons: [InvalidConfig, Unschedulable]
  kind: Fault
  cause: ClusterConfig $ID is not in effect.*pols
  fix: kubectl edit ndcc $ID
- name: the class names the missing one of two NICs
  ways: [limit]
  patch:
    spec: {deviceManagerConfigs: {macvlan: {parents: ["@parent", {ifName: eth9, links: 1}]}}}
    selector: {expression: 'device.attributes["networkdriver.cilium.io"].kernelIfName == "eth9"'}
  reasons: [Unschedulable]
  kind: Fault
  cause: eth9 is not an interface of the node
  fix: kubectl edit ndnc $ID
