- name: no DHCP server
  ways: [limit]
  patch: {network: {spec: {subnets: null, dhcp: {}}}}
  reasons: [FailedPrepareDynamicResources]
  kind: Fault
  cause: no DHCP server answered
  fix: check that one serves
  repair: [start dhcp]
- name: the pod still waits for a DHCP server
  ways: [limit]
  patch: {network: {spec: {subnets: null, dhcp: {}}}}
  reasons: [Prepared]
  kind: Fault
  cause: only after a DHCP server has answered
  fix: check that a DHCP server serves the network $ID
- name: a pod that never restarts waits for its lease behind spanning tree
  ways: [limit]
  patch:
    spec: {deviceManagerConfigs: {bridge: {enabled: true, parents: [{ifName: br0, links: 8}]}}}
    pool: {filter: {deviceManagers: [bridge]}}
    network: {spec: {subnets: null, dhcp: {}}}
    pod: {spec: {restartPolicy: Never}}
  boot: [on-node ip link add br0 up type bridge stp_state 1 forward_delay 3000, start agent, await Serving]
  reasons: [CreateContainerError]
  kind: Fault
  cause: being attached.*only after a DHCP server has answered
  fix: check that a DHCP server serves the network $ID
- name: hostNetwork
  ways: [limit, template]
  patch: {pod: {spec: {hostNetwork: true}}}
  reasons: [FailedCreatePodSandBox]
  kind: Mistake
  cause: the pod runs on the host network
  fix: remove hostNetwork
  repair: [recreate-pod]
- name: sandboxed runtime
  ways: [limit]
  patch: {pod: {spec: {runtimeClassName: runsc}}}
  reasons: [SandboxedRuntime]
  kind: Mistake
  cause: runtime handler runsc
  fix: remove the pod's runtimeClassName
  repair: [recreate-pod]
- name: the interface name is taken
  ways: [limit]
  patch: {classParameters: {podIfName: tunl9}}
  reasons: [FailedCreatePodSandBox|FailedAttach]
  kind: Mistake
  cause: tunl9.. is taken
  fix: another podIfName in (DeviceClass $ID)
  repair:
  - "patch $FIX {spec: {config: [{opaque: {driver: networkdriver.cilium.io, parameters: {podIfName: lan}}}]}}"
  - recreate-pod
- name: the pod has the route already
  ways: [limit]
  patch: {network: {spec: {routes: [{to: 0.0.0.0/0, via: 10.9.0.1}]}}}
  reasons: [FailedCreatePodSandBox|FailedAttach]
  kind: Mistake
  cause: "route to 0.0.0.0/0: the pod has one already"
  fix: "or (metric: 2000)"
  repair: ["patch ndnet $ID {spec: {routes: [{to: 0.0.0.0/0, via: 10.9.0.1, $FIX}]}}", recreate-pod]
- name: a preferred route without clusterCIDRs
  ways: [limit]
  patch: {network: {spec: {routes: [{to: 0.0.0.0/0, via: 10.9.0.1, preferred: true}]}}}
  kind: Fault
  cause: a preferred route would cut the pod off
  fix: clusterCIDRs
- name: another host has the static IP
  ways: [template]
  patch: {subnet: {ranges: null}, parameters: {addresses: [10.9.0.12]}}
  before: [on-lan ip address add 10.9.0.12/24 dev port]
  reasons: [FailedAttach]
  kind: Fault
  cause: the host with MAC address .* has 10.9.0.12
  fix: remove it from that host
  needsThisAgent: true
  repair: [on-lan ip address delete 10.9.0.12/24 dev port]
- name: crun refuses a container in a new sandbox
  ways: [limit]
  running: [await Attached, kill agent, recreate sandbox]
  reasons: [CreateContainerError]
  kind: Fault
  cause: "container app was refused: its devices were in another sandbox"
  fix: start the node's agent
  repair: [start agent]
- name: the CDI spec is gone
  ways: [limit]
  running: [await Attached, kill agent, rm -r $DIR/cdi, recreate sandbox]
  reasons: [CreateContainerError]
  kind: Fault
  cause: no CDI spec
  fix: check that the node's agent runs
- name: only a finalizer keeps the pod
  ways: [limit]
  patch: {pod: {metadata: {finalizers: [example.com/backup]}}}
  running: [kubectl delete pod -n $ID app --wait=false]
  kind: Mistake
  cause: only its finalizer example.com/backup keeps it
  fix: check the program that owns the finalizer
  repair: ["patch pod app {metadata: {finalizers: null}}", create pod]
- name: the pod terminates without an agent
  ways: [limit]
  running: [stop agent, kubectl delete pod -n $ID app --wait=false]
  kind: Fault
  cause: AgentStopped
  fix: start the node's agent
  also: the pod is being deleted
