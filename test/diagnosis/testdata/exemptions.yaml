# The reasons of events and conditions that no row causes.
- because: These are types of conditions, or report that something works.
  reasons: [Degraded, Reconciling, Stalled, ContainerGate, Untagged, SharedVLAN, OtherNamespaces,
    PrefixesAssigned, Resolved, NotSeen, Configured, NoConflict, VLAN, Assigned,
    NoVLAN, DeviceHealthy, ConflictResolved, Converted, ConvertedWithChanges, TakenOver, LeaderElection, Enforced,
    LearnedAddresses, RouterAdvertisement, DNSServers, DHCPLease]
- because: These sum up the NodeConfigs or concern a network's own class. TestAPIGitOps in tools/chart causes them.
  reasons: [ClassReady, Created, NoNodes, NodesFailed]
- because: These are steps that end by themselves.
  reasons: [Starting, Restoring, Discovering, Configuring, Pending]
- because: These concern a Service, a policy or a node, and keep no device from a pod.
  reasons: [InvalidNetworkService, NoPodOnNetwork, FailedToUpdateEndpointSlices, ForeignEndpointSlices, PolicyNotEnforced,
    PolicyAmbiguous, Bypassable, OutsideClusterCIDRs, RestartRequired, PartFailed, CardInUse,
    ForeignMount, NetRawOnNodeNIC]
- because: These concern the address of a Service, and stop no pod. TestServiceAddress and the model of its protocol cause them.
  reasons: [AddressMoved, AddressRefused, FirstUse, PodUnready, PodTerminating, LinkLost, PodDeselected, PodGone,
    HolderSilent, Withdrawn, Restored]
- because: These say that a pod can forge frames, and stop none. The tests of package antispoof cause them.
  reasons: [SpoofingPossible, NoEgressHook, XDPAllowed, NotEthernet, OlderPod, OlderRules, ReceivesOthersFrames, UncheckedAddresses,
    PodCapabilities, AllowSpoofing,
    UserspaceDriver, BridgedGuest, RawQueuePairs]
- because: These concern the frames of a running pod. The tests of the packages antispoof and firewall cause them.
  reasons: [FramesDropped, ForeignMAC, ForeignSource, ForeignNeighbor, VLANTag, DHCPServer, RouterRole, MulticastQuery,
    Redirect, SwitchProtocol, Uncheckable, StrictSource, PolicyIngress, PolicyEgress, PolicyPacketSocket,
    PolicyBridgeIngress, PolicyBridgeEgress]
- because: These concern a running pod, or need a kernel without a module. The tests of package bandwidth cause them.
  reasons: [BandwidthEgress, BandwidthIngress, NoEgressLimit, NoIngressLimit]
- because: This concerns the neighbor table of a running pod. The tests of package drops cause it.
  reasons: [GatewaySilent]
- because: These concern the cluster's ranges, which this catalogue's cluster lacks. TestClusterRanges diagnoses an overlap.
  reasons: [ClusterOverlap, SubnetOverlaps, PodRangeUnknown]
- because: These concern LoadBalancer Services, and stop no pod. The tests of package balancers cause them.
  reasons: [LoadBalancerConflict, AddressShared, AddressesSkipped, TooManyAddresses, CannotList]
- because: The diagnosis shows the event WaitsForAddress of the pod, which has the same cause and fix.
  reasons: [NoAddressLeft]
- because: No pod is left to diagnose, because the webhook refuses it or the operator deletes it.
  reasons: [NotConverted, NetworkChanged]
- because: The diagnosis finds an annotation that the webhook has not seen in the pod itself.
  reasons: [NetworksIgnored]
- because: These events repeat a condition that has a row.
  reasons: [ConfigurationConflict, NetworkNotReady]
- because: >-
    These need another API server, other CRDs or permissions, or agents in pods, which the rows' shared cluster lacks.
    The diagnosis quotes the config's Ready condition, or its absence, as in the rows "NRI is off" and "no agent".
  reasons: [UnsupportedKubernetes, ForeignCRD, OutdatedCRD, LastConfig, PublicationFailed, WriteFailed, AgentGone,
    AgentFailed]
- because: >-
    The agent refuses the claim with the operator's finding, as in the rows "the network overlaps another" and "the node
    has no prefix".
  reasons: [Invalid, Exhausted, Overlap]
- because: >-
    These leave a pool empty, as in the row "the node lacks the PF". They need VFs, RDMA or a stuck kernel.
  reasons: [InProgress, Quarantined, DeviceQuarantined, NotRepresentable, OtherAgent, RDMAUnknown]
- because: >-
    These need VFs, or kernel modules that only the lab's nodes have. The diagnosis quotes the claim's condition, as in
    the row "the NIC goes down". The end-to-end tests of health conditions and bonds cause them.
  reasons: [DriverGone, DuplicateMAC, SlowLink, LinkMissing, DeviceFailed,
    VLANFiltered, WrongMode, BondDegraded, DeviceExpelled, DeviceAstray]
- because: >-
    These need Cilium and VLAN interfaces. The diagnosis quotes the agent, and TestVLANsBesideCilium and TestChart
    cause the first two.
  reasons: [VLANLimit, VLANMaybeFiltered, TooManyVLANs]
- because: >-
    No pod waits for this. The diagnosis quotes the claim's condition, and TestPortThatLosesItsMTU causes it.
  reasons: [MTUChanged]
- because: >-
    This needs a second uplink with a default route. The diagnosis quotes the claim's condition, and
    TestPodOnTheWrongNIC causes it.
  reasons: [WrongParent]
- because: >-
    These need a network manager, a physical NIC or the node's firewall. TestServers causes the first two, and the
    diagnosis quotes the claim's condition for the third.
  reasons: [ManagedByHost, BridgeFiltered, NoHostAddress]
- because: These need an RDMA card. The diagnosis quotes the agent, and tests on the card models cause them.
  reasons: [RDMAShared, RDMAFilesChanged]
- because: This needs two NUMA nodes. The tests of package numa cause it, and the diagnosis quotes the claim.
  reasons: [NUMAMisaligned]
- because: These need a card that rounds or keeps a value, and stop no pod. TestTunedVF causes the first.
  reasons: [TuningAdjusted, TuningNotRestored]
- because: This needs RDMA or VFIO. The tests of package bandwidth cause it.
  reasons: [LimitNotApplied]
- because: A lease of dnsmasq lasts at least two minutes. The diagnosis quotes the claim's condition.
  reasons: [LeaseLost, LeaseNotApplied]
- because: The diagnosis quotes the condition PolicyEnforced, which the end-to-end tests of policy check.
  reasons: [NotEnforced, BridgeNotFiltered, BridgeBlocked, AddressHeld, RulesOutdated, PolicyRefused]
- because: >-
    These need a PodGroup, KubeVirt, or a container that lists no claim and starts while the agent is down. TestGroup
    and TestFindings cover them with written objects.
  reasons: [ReservedForGroup, NotBridgeable, AddressNotKept, RouteNotOffered, RunsWithoutDevice, FailedPrepare]
- because: These need a reboot, or a program in the pod. TestRecovery and the tests of package drift cause them.
  reasons: [NotPrepared, InterfaceDown, AddressLost, RouteLost]
