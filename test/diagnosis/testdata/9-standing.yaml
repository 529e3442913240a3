- name: the node loses its path to the pod
  ways: [limit]
  needsThisAgent: true
  patch: {network: {spec: {reachableFromNode: true}}}
  before: [on-node ip address add 10.9.0.2/24 dev lan0]
  running: [on-node ip address delete 10.9.0.2/24 dev lan0]
  reasons: [NotReachableFromNode]
  reportedOnce: NotReachableFromNode
  kind: Fault
  cause: it has no address in that subnet on lan0
  fix: give it one
  repair: [on-node ip address add 10.9.0.2/24 dev lan0]
- name: the journal is full
  ways: [limit]
  needsThisAgent: true
  boot: [limit journal, start agent, await Serving]
  before: ["! cat /dev/zero >$DIR/journal/.filler", await JournalUnwritable]
  reasons: [JournalUnwritable]
  kind: Fault
  cause: journal.*no space left on device
  fix: space
  repair: [rm $DIR/journal/.filler]
