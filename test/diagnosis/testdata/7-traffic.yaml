- name: duplicate address
  ways: [limit]
  patch: {network: {spec: {duplicateAddressDetection: Report}}, subnet: {ranges: [{from: 10.9.0.1, to: 10.9.0.1}]}}
  reasons: [DuplicateAddress]
  reportedOnce: DuplicateAddress
  kind: Fault
  cause: the host with MAC address .* has 10.9.0.1
  fix: exclude such addresses from the network, and recreate the pod
  repair: ["patch ndnet $ID {spec: {subnets: [{cidr: 10.9.0.0/24, exclude: [10.9.0.1/32]}]}}", recreate-pod]
- name: the NIC goes down
  ways: [limit]
  running: [on-node ip link set lan0 down]
  reasons: [PFDown, DeviceUnhealthy]
  kind: Fault
  cause: lan0 is down
  fix: "on the node, run: (ip link set lan0 up)"
  repair: [on-node $FIX]
- name: the NIC loses its carrier
  ways: [limit]
  running: [on-lan ip link set port down]
  reasons: [NoCarrier]
  kind: Fault
  cause: no.carrier
  fix: cable
- name: the NIC's MTU shrinks
  ways: [limit]
  patch: {network: {spec: {mtu: 1500}}}
  running: [on-node ip link set lan0 mtu 1400]
  reasons: [MTUTooSmall]
  reportedOnce: DeviceUnhealthy
  kind: Fault
  cause: has MTU 1400, but the claim needs 1500
  fix: "on the node, run: (.*)"
  repair: [on-node $FIX]
- name: the NIC disappears
  ways: [limit]
  running: [on-node ip link delete lan0]
  reasons: [Failing]
  kind: Fault
  cause: "lan0: there is no such interface on the node"
  fix: give the node that NIC again
- name: the NIC is renamed
  ways: [limit]
  running: [on-node ip link set lan0 down, on-node ip link set lan0 name lan1 up]
  reasons: [ConfigNotMet]
  kind: Fault
  cause: the node no longer publishes its device
  fix: kubectl describe ndnc $ID
  repair: [on-node ip link property add dev lan1 altname lan0]
- name: the gate hook is missing
  ways: [limit]
  boot: [rm $DIR/networkdriver-hook, start agent, await Serving]
  reasons: [ContainerGateFailed]
  kind: Fault
  cause: the gate hook is not in place
  fix: restart the agent's pod
- name: the network has changed
  ways: [limit]
  running: ["patch ndnet $ID {spec: {mtu: 1400}}"]
  kind: Outdated
  cause: network $ID has changed since the pod started.*mtu
  fix: ^recreate the pod
  repair: [recreate-pod]
- name: the address annotation has changed
  ways: [limit]
  running: [kubectl annotate -n $ID pod app $ID.networkdriver.cilium.io/mac=02:00:00:00:00:07]
  reasons: [AnnotationNotApplied]
  kind: Mistake
  cause: annotations for network $ID differ
  fix: recreate the pod
  repair: [kubectl annotate -n $ID pod app $ID.networkdriver.cilium.io/mac-]
