---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.22.0
  labels:
    io.cilium.k8s.crd.schema.version: 999.0.0
  name: ciliumnetworkdrivernetworks.cilium.io
spec:
  group: cilium.io
  names:
    categories:
    - cilium
    kind: CiliumNetworkDriverNetwork
    listKind: CiliumNetworkDriverNetworkList
    plural: ciliumnetworkdrivernetworks
    shortNames:
    - ndnet
    singular: ciliumnetworkdrivernetwork
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - description: Whether claims can join
      jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - description: VLAN of the network, 0 for untagged
      jsonPath: .spec.vlan
      name: VLAN
      type: integer
    - description: MTU of its interfaces, empty for the device's own
      jsonPath: .spec.mtu
      name: MTU
      type: integer
    - description: Addresses in use
      jsonPath: .status.usedAddresses
      name: Used
      type: integer
    - description: Free addresses of each IP family
      jsonPath: .status.free
      name: Free
      type: string
    - description: Addresses reserved for pods
      jsonPath: .status.reservedAddresses
      name: Reserved
      priority: 1
      type: integer
    - description: Claims that have an address
      jsonPath: .status.claims
      name: Claims
      type: integer
    - description: Why claims cannot join
      jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    - description: Pools whose devices can join
      jsonPath: .spec.pools
      name: Pools
      priority: 1
      type: string
    - description: Nodes on which it works
      jsonPath: .status.servingNodes
      name: Serving
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v2alpha1
    schema:
      openAPIV3Schema:
        description: |-
          CiliumNetworkDriverNetwork is a network that claims join by name. It specifies how their devices are configured and
          which namespaces may join.

          The agent reads the network when it prepares a claim. Changing or deleting a network does not affect claims that are
          already prepared.
        properties:
          apiVersion:
            description: |-
              APIVersion defines the versioned schema of this representation of an object.
              Servers should convert recognized schemas to the latest internal value, and
              may reject unrecognized values.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#resources
            type: string
          kind:
            description: |-
              Kind is a string value representing the REST resource this object represents.
              Servers may infer this from the endpoint the client submits requests to.
              Cannot be updated.
              In CamelCase.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds
            type: string
          metadata:
            type: object
          spec:
            description: spec describes the network.
            properties:
              addressOwner:
                description: |-
                  addressOwner is Pod, the default, or VirtualMachine. With VirtualMachine, the IP addresses and the MAC address of
                  a KubeVirt pod belong to its virtual machine and follow it in a migration, and addressReuse goes by the virtual
                  machine's name. Other pods are not affected.
                enum:
                - Pod
                - VirtualMachine
                type: string
              addressReuse:
                description: addressReuse controls whether a released address stays
                  reserved. By default it does not.
                properties:
                  maxPerNamespace:
                    description: |-
                      maxPerNamespace limits a namespace's released addresses, of both IP families together; the oldest are freed
                      first. 0 means no limit. No quota covers them, so set it on shared networks.
                    format: int32
                    minimum: 0
                    type: integer
                  mode:
                    description: |-
                      mode is None to free a released address, or PodName to reserve it for the next pod with the same namespace and
                      name, as in a StatefulSet. That pod gets it on any node that the subnet selects, and waits until the previous
                      node has released it.
                    enum:
                    - None
                    - PodName
                    type: string
                  retain:
                    default: 24h
                    description: retain is how long a released address stays reserved.
                    maxLength: 32
                    pattern: ^([0-9]+([.][0-9]+)?(h|m|s|ms))+$
                    type: string
                    x-kubernetes-validations:
                    - message: must be 1s to 8760h
                      rule: '!self.matches(''^([0-9]+([.][0-9]+)?(h|m|s|ms))+$'')
                        || duration(self) >= duration(''1s'') && duration(self) <=
                        duration(''8760h'')'
                required:
                - mode
                type: object
              allowChosenMAC:
                description: |-
                  allowChosenMAC lets claims and pod annotations choose a MAC address. A pod can then take the frames of another
                  host, such as the router.
                type: boolean
              allowInfrastructure:
                description: |-
                  allowInfrastructure lets pods serve or relay DHCP and DHCPv6, advertise routes, and send multicast queries. Their
                  VLAN tags and source addresses are still checked.
                type: boolean
              allowSpoofing:
                description: |-
                  allowSpoofing lets every pod send any frame, with any VLAN tag and any source address. Pods that are privileged or
                  have NET_ADMIN can do that anyway.
                type: boolean
              bandwidth:
                description: bandwidth limits the traffic of each pod's interface.
                  A change also applies to running pods.
                properties:
                  egress:
                    anyOf:
                    - type: integer
                    - type: string
                    description: egress limits what the pod sends, in bits per second,
                      such as 100M.
                    maxLength: 64
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: must be 1k to 1P bits per second, such as 100M
                      rule: '!string(self).matches(''[eE][-+]?0*[1-9][0-9]{2}'') &&
                        isQuantity(string(self)) && !quantity(string(self)).isLessThan(quantity(''1k''))
                        && !quantity(string(self)).isGreaterThan(quantity(''1P''))'
                  ingress:
                    anyOf:
                    - type: integer
                    - type: string
                    description: ingress limits what the pod receives, in bits per
                      second.
                    maxLength: 64
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: must be 1k to 1P bits per second, such as 100M
                      rule: '!string(self).matches(''[eE][-+]?0*[1-9][0-9]{2}'') &&
                        isQuantity(string(self)) && !quantity(string(self)).isLessThan(quantity(''1k''))
                        && !quantity(string(self)).isGreaterThan(quantity(''1P''))'
                type: object
              device:
                description: |-
                  device names the network's NIC, for which the nodes then configure themselves. Other devices are refused. An empty
                  object means macvlan on the NIC of the default route. It requires deviceClass.
                properties:
                  allowSharedRDMA:
                    description: allowSharedRDMA is as in a pool, but only for this
                      network.
                    type: boolean
                  bridge:
                    description: bridge gives each pod a port of a Linux bridge.
                    properties:
                      create:
                        description: |-
                          create makes the agent create a missing bridge for its first pod, and delete it after the last. Such a bridge
                          connects only the pods of one node.
                        type: boolean
                      ifName:
                        description: ifName names the bridge.
                        maxLength: 15
                        type: string
                        x-kubernetes-validations:
                        - message: 'must be an interface name: 1 to 15 printable ASCII
                            characters without space, ''/'' and '':'', not ''.'' or
                            ''..'''
                          rule: self.matches('^[!-.0-9;-~]+$') && self != '.' && self
                            != '..'
                      links:
                        description: links is the maximum number of ports for pods.
                          The default is 32 in a config, and 110 in a network.
                        format: int32
                        maximum: 256
                        minimum: 1
                        type: integer
                    required:
                    - ifName
                    type: object
                  ipvlan:
                    description: ipvlan gives each pod an ipvlan subinterface.
                    properties:
                      ifName:
                        description: |-
                          ifName names a physical NIC, bond, bridge or VLAN interface. It may have VFs, but must not be a VF or a port of
                          a bond or bridge. default is the NIC of the default route. The node's own NIC needs the mode L2, and a pool that
                          restricts claims and refuses NET_ADMIN.
                        maxLength: 15
                        type: string
                        x-kubernetes-validations:
                        - message: 'must be an interface name: 1 to 15 printable ASCII
                            characters without space, ''/'' and '':'', not ''.'' or
                            ''..'''
                          rule: self.matches('^[!-.0-9;-~]+$') && self != '.' && self
                            != '..'
                      links:
                        description: links is the maximum number of subinterfaces.
                          The default is 32 in a config, and 110 in a network.
                        format: int32
                        maximum: 256
                        minimum: 1
                        type: integer
                      mode:
                        default: L2
                        description: |-
                          mode is L2 to put subinterfaces on the parent's network, or L3 to route to them, without broadcast or multicast.
                          They never reach the host through the parent.
                        enum:
                        - L2
                        - L3
                        type: string
                      rdma:
                        description: rdma lets claims use the parent's RDMA device.
                          It does not isolate tenants.
                        type: boolean
                    required:
                    - ifName
                    type: object
                  macvlan:
                    description: macvlan gives each pod a macvlan subinterface.
                    properties:
                      ifName:
                        description: |-
                          ifName names a physical NIC, bond, bridge or VLAN interface. It may have VFs and the node's addresses. It must
                          not be a VF or a port of a bond or bridge. The name default stands for the NIC of the node's default route.
                        maxLength: 15
                        type: string
                        x-kubernetes-validations:
                        - message: 'must be an interface name: 1 to 15 printable ASCII
                            characters without space, ''/'' and '':'', not ''.'' or
                            ''..'''
                          rule: self.matches('^[!-.0-9;-~]+$') && self != '.' && self
                            != '..'
                      links:
                        description: links is the maximum number of subinterfaces.
                          The default is 32 in a config, and 110 in a network.
                        format: int32
                        maximum: 256
                        minimum: 1
                        type: integer
                      mode:
                        default: bridge
                        description: |-
                          mode is how subinterfaces reach each other: directly (bridge), through a hairpin switch (vepa), or not at all
                          (private). They never reach the host through the parent.
                        enum:
                        - bridge
                        - private
                        - vepa
                        type: string
                      rdma:
                        description: rdma lets claims use the parent's RDMA device.
                          It does not isolate tenants.
                        type: boolean
                    required:
                    - ifName
                    type: object
                  nic:
                    description: nic moves a physical NIC into the pod.
                    properties:
                      ifName:
                        description: ifName is the NIC's interface name.
                        maxLength: 127
                        type: string
                        x-kubernetes-validations:
                        - message: 'must be an interface name or alternative name:
                            printable ASCII characters without space, ''/'' and '':'',
                            not ''.'' or ''..'''
                          rule: self.matches('^[!-.0-9;-~]+$') && self != '.' && self
                            != '..'
                    required:
                    - ifName
                    type: object
                  nodeSelector:
                    description: nodeSelector selects the nodes by their labels. If
                      it is unset, it selects all.
                    properties:
                      matchExpressions:
                        description: matchExpressions are further requirements.
                        items:
                          description: LabelSelectorRequirement is a requirement for
                            one label.
                          properties:
                            key:
                              description: key is the label's key.
                              maxLength: 317
                              type: string
                              x-kubernetes-validations:
                              - message: 'must be a label key: a name of at most 63
                                  letters, digits, ''-'', ''_'' and ''.'', beginning
                                  and ending with a letter or digit, with or without
                                  a DNS subdomain and ''/'' before it'
                                rule: self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$')
                            operator:
                              description: operator relates the key to the values.
                                An object without the label matches NotIn.
                              enum:
                              - In
                              - NotIn
                              - Exists
                              - DoesNotExist
                              type: string
                            values:
                              description: values are required for In and NotIn, and
                                forbidden otherwise.
                              items:
                                description: LabelValue is the value of a label.
                                maxLength: 63
                                type: string
                                x-kubernetes-validations:
                                - message: 'must be a label value: empty, or letters,
                                    digits, ''-'', ''_'' and ''.'', beginning and
                                    ending with a letter or digit'
                                  rule: self.matches('^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$')
                              maxItems: 1024
                              type: array
                              x-kubernetes-list-type: atomic
                          required:
                          - key
                          - operator
                          type: object
                          x-kubernetes-validations:
                          - fieldPath: .values
                            message: must have at least one value for the operators
                              In and NotIn
                            rule: '!(self.operator in [''In'', ''NotIn'']) || (has(self.values)
                              && self.values.size() > 0)'
                          - fieldPath: .values
                            message: must be left out for the operators Exists and
                              DoesNotExist
                            rule: '!(self.operator in [''Exists'', ''DoesNotExist''])
                              || !has(self.values) || self.values.size() == 0'
                        maxItems: 16
                        type: array
                        x-kubernetes-list-type: atomic
                      matchLabels:
                        additionalProperties:
                          description: LabelValue is the value of a label.
                          maxLength: 63
                          type: string
                          x-kubernetes-validations:
                          - message: 'must be a label value: empty, or letters, digits,
                              ''-'', ''_'' and ''.'', beginning and ending with a
                              letter or digit'
                            rule: self.matches('^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$')
                        description: matchLabels are labels that an object must have,
                          with these values.
                        maxProperties: 64
                        type: object
                        x-kubernetes-validations:
                        - message: a label key must have 1 to 317 characters
                          rule: self.all(key, key.size() > 0 && key.size() <= 317)
                    type: object
                    x-kubernetes-map-type: atomic
                  otherIfNames:
                    description: |-
                      otherIfNames are further names for nodes whose NICs differ. A node that lacks ifName takes the first of these that
                      it has, and keeps its choice while the network has pods there.
                    items:
                      maxLength: 127
                      pattern: ^[!-"$-.0-9;-~]+$
                      type: string
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: atomic
                  podCapabilities:
                    description: |-
                      podCapabilities is as in a pool, but only for this network. The default is NetAdmin for sriov and nic, None for
                      ipvlan on the node's own NIC, and otherwise NetRaw.
                    enum:
                    - None
                    - NetRaw
                    - NetAdmin
                    type: string
                  policyRouted:
                    description: policyRouted is as in a pool's filter.
                    type: boolean
                  pool:
                    description: |-
                      pool names the NIC's pool for classes and networks that list it, unless a config or another network has named it.
                      The network's own pods do not depend on it. The default is the kind and the NIC, such as macvlan-eth0.
                    maxLength: 63
                    type: string
                    x-kubernetes-validations:
                    - message: 'must be a DNS subdomain: lower case letters, digits,
                        ''-'' and ''.'', each part beginning and ending with a letter
                        or digit'
                      rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                  publish:
                    description: publish is as in a pool.
                    enum:
                    - VFs
                    - PFs
                    type: string
                  sriov:
                    description: |-
                      sriov gives each pod a VF. The PF gets the largest vfCount and mtu of its networks, once no pod uses it. mtu
                      defaults to the network's. Without resize, a PF that has VFs keeps them, even if they are too few.
                    properties:
                      ifName:
                        description: ifName is the PF's interface name.
                        maxLength: 127
                        type: string
                        x-kubernetes-validations:
                        - message: 'must be an interface name or alternative name:
                            printable ASCII characters without space, ''/'' and '':'',
                            not ''.'' or ''..'''
                          rule: self.matches('^[!-.0-9;-~]+$') && self != '.' && self
                            != '..'
                      mtu:
                        description: mtu raises the PF's MTU, and never lowers it.
                          The change always waits as with waitForDrain.
                        format: int32
                        maximum: 65535
                        minimum: 68
                        type: integer
                      resize:
                        description: resize is when to recreate VFs whose number is
                          not vfCount. The default is Never.
                        enum:
                        - Never
                        - WhenFree
                        type: string
                      vfCount:
                        default: 0
                        description: vfCount is the number of VFs, at most the PF's
                          sriov_totalvfs. If it is 0 or unset, the VFs stay as they
                          are.
                        format: int32
                        maximum: 4096
                        minimum: 0
                        type: integer
                      waitForDrain:
                        description: |-
                          waitForDrain delays a resize until the node is cordoned or no VF of the PF is in use. The PF keeps serving new pods
                          until then.
                        type: boolean
                    required:
                    - ifName
                    type: object
                    x-kubernetes-validations:
                    - fieldPath: .resize
                      message: 'resize: WhenFree needs a vfCount of 1 or more'
                      rule: '!has(self.resize) || self.resize != ''WhenFree'' || has(self.vfCount)
                        && self.vfCount > 0'
                type: object
                x-kubernetes-validations:
                - message: set only one of macvlan, ipvlan, bridge, sriov and nic
                  rule: '[has(self.macvlan), has(self.ipvlan), has(self.bridge), has(self.sriov),
                    has(self.nic)].filter(x, x).size() <= 1'
                - fieldPath: .publish
                  message: applies only to sriov
                  rule: '!has(self.publish) || has(self.sriov)'
                - fieldPath: .policyRouted
                  message: applies only to sriov and nic
                  rule: '!self.?policyRouted.orValue(false) || has(self.sriov) ||
                    has(self.nic)'
                - fieldPath: .allowSharedRDMA
                  message: applies only to sriov and nic
                  rule: '!self.?allowSharedRDMA.orValue(false) || has(self.sriov)
                    || has(self.nic)'
                - message: 'only macvlan and ipvlan can use the NIC of the default
                    route: name an interface'
                  rule: '![self.?bridge.?ifName, self.?sriov.?ifName, self.?nic.?ifName].exists(n,
                    n.orValue(''none'') == ''default'')'
                - fieldPath: .sriov.ifName
                  message: must name a PF, without a list of VFs
                  rule: '!has(self.sriov) || !self.sriov.ifName.contains(''#'')'
                - fieldPath: .otherIfNames
                  message: must name interfaces, and default is none
                  rule: '!has(self.otherIfNames) || !(''default'' in self.otherIfNames)'
                - fieldPath: .otherIfNames
                  message: 'must be an interface name: 1 to 15 printable ASCII characters
                    without space, ''/'' and '':'', not ''.'' or ''..'''
                  rule: '!has(self.otherIfNames) || has(self.sriov) || has(self.nic)
                    || self.otherIfNames.all(n, n.size() <= 15)'
              deviceClass:
                description: |-
                  deviceClass makes the operator keep the DeviceClass NAME.networkdriver.cilium.io with the limit
                  networkdriver.cilium.io/NAME, and the claim template NAME in each namespace that may join. An empty object
                  enables it. It requires device, pools or rails. With rails, the template requests one device of each.
                properties:
                  clock:
                    description: |-
                      clock gives containers the device's PTP clock. Steer needs a physical NIC whose clock no other port uses, and so
                      does Read before Linux 6.15.
                    enum:
                    - Read
                    - Steer
                    type: string
                  driver:
                    description: driver binds each device to vfio-pci, for DPDK. A
                      pool of physical NICs needs allowVFIO.
                    enum:
                    - vfio-pci
                    type: string
                  podIfName:
                    description: podIfName names the interface in the pod. It defaults
                      to the network's name. Rails name their own interfaces.
                    maxLength: 15
                    type: string
                    x-kubernetes-validations:
                    - message: set a name of 1 to 15 letters, digits, '_', '.' and
                        '-', other than lo, eth0, all or default
                      rule: self.matches('^[A-Za-z0-9][A-Za-z0-9_.-]*$') && !(self
                        in ['lo', 'eth0', 'all', 'default'])
                  rdma:
                    description: rdma selects devices that support RDMA, and gives
                      containers their RDMA device files.
                    type: boolean
                type: object
                x-kubernetes-validations:
                - fieldPath: .driver
                  message: 'vfio-pci leaves no interface and no RDMA device: remove
                    podIfName and rdma'
                  rule: '!has(self.driver) || !has(self.podIfName) && !(has(self.rdma)
                    && self.rdma)'
                - fieldPath: .clock
                  message: 'vfio-pci leaves no PTP clock: remove clock'
                  rule: '!has(self.driver) || !has(self.clock)'
              dhcp:
                description: dhcp gets the IPv4 address from a DHCP server instead
                  of subnets. An empty object enables it.
                properties:
                  sendHostname:
                    description: |-
                      sendHostname sends the pod's host name to the server (option 12), so that the site's DNS can resolve it. The host
                      name is the pod's spec.hostname, or else its name.
                    type: boolean
                  useRoutes:
                    description: useRoutes adds the routes that the server sends.
                    type: boolean
                type: object
              duplicateAddressDetection:
                description: |-
                  duplicateAddressDetection probes for other hosts that have a pod's address. If it is unset, a pod probes for
                  200 ms before its containers start. Report only reports a conflict, and delays no pod. Prevent starts no pod
                  without a conclusive probe.
                enum:
                - Report
                - Prevent
                - "Off"
                type: string
              interface:
                description: interface holds settings of the interface in the pod.
                  Unset fields keep the pod's values, except acceptRA.
                properties:
                  acceptRA:
                    description: |-
                      acceptRA sets accept_ra: 0 ignores router advertisements, 1 accepts them unless forwarding, 2 always accepts
                      them. It defaults to 0, because any sender could become the pod's default router.
                    format: int32
                    maximum: 2
                    minimum: 0
                    type: integer
                  allMulticast:
                    description: allMulticast receives all multicast frames.
                    type: boolean
                  arpAnnounce:
                    description: arpAnnounce sets arp_announce, which selects the
                      source address of ARP requests.
                    format: int32
                    maximum: 2
                    minimum: 0
                    type: integer
                  arpIgnore:
                    description: arpIgnore sets arp_ignore, which selects the ARP
                      requests to answer.
                    format: int32
                    maximum: 8
                    minimum: 0
                    type: integer
                  channels:
                    description: channels is like ethtool -L.
                    properties:
                      combined:
                        description: combined counts channels that do both.
                        format: int32
                        minimum: 0
                        type: integer
                      rx:
                        description: rx counts channels that only receive.
                        format: int32
                        minimum: 0
                        type: integer
                      tx:
                        description: tx counts channels that only transmit.
                        format: int32
                        minimum: 0
                        type: integer
                    type: object
                  coalescing:
                    description: coalescing is like ethtool -C.
                    properties:
                      adaptiveRx:
                        description: adaptiveRx lets the card choose the delay. It
                          is off if rxUsecs or rxFrames is set.
                        type: boolean
                      adaptiveTx:
                        description: adaptiveTx is like adaptiveRx, for sent frames.
                        type: boolean
                      rxFrames:
                        description: rxFrames is the delay in frames.
                        format: int32
                        minimum: 0
                        type: integer
                      rxUsecs:
                        description: rxUsecs is the delay in microseconds.
                        format: int32
                        minimum: 0
                        type: integer
                      txFrames:
                        description: txFrames is like rxFrames.
                        format: int32
                        minimum: 0
                        type: integer
                      txUsecs:
                        description: txUsecs is like rxUsecs.
                        format: int32
                        minimum: 0
                        type: integer
                    type: object
                    x-kubernetes-validations:
                    - fieldPath: .adaptiveRx
                      message: 'the card then chooses the delay: remove the usecs
                        and frames of this direction'
                      rule: '!self.?adaptiveRx.orValue(false) || !has(self.rxUsecs)
                        && !has(self.rxFrames)'
                    - fieldPath: .adaptiveTx
                      message: 'the card then chooses the delay: remove the usecs
                        and frames of this direction'
                      rule: '!self.?adaptiveTx.orValue(false) || !has(self.txUsecs)
                        && !has(self.txFrames)'
                  features:
                    additionalProperties:
                      type: boolean
                    description: features turns offloads on or off, named as for ethtool
                      -K.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: a name must be a feature that ethtool -k lists, such
                        as rx-gro
                      rule: self.all(k, k.matches('^[a-z0-9_-]{1,32}$'))
                  forwarding:
                    description: |-
                      forwarding forwards packets that arrive on this interface. Linux then forwards IPv6 from all interfaces of the
                      pod.
                    type: boolean
                  groFlushTimeout:
                    description: groFlushTimeout sets gro_flush_timeout, the nanoseconds
                      between those polls.
                    format: int32
                    minimum: 0
                    type: integer
                  groIPv4MaxSize:
                    description: groIPv4MaxSize needs Linux 6.3.
                    format: int32
                    maximum: 524280
                    minimum: 1280
                    type: integer
                  groMaxSize:
                    description: groMaxSize limits GRO.
                    format: int32
                    maximum: 524280
                    minimum: 1280
                    type: integer
                  gsoIPv4MaxSize:
                    description: gsoIPv4MaxSize needs Linux 6.3.
                    format: int32
                    maximum: 524280
                    minimum: 1280
                    type: integer
                  gsoMaxSize:
                    description: gsoMaxSize is in bytes, like the next three.
                    format: int32
                    maximum: 524280
                    minimum: 1280
                    type: integer
                  napiDeferHardIRQs:
                    description: napiDeferHardIRQs sets napi_defer_hard_irqs, the
                      number of empty polls before interrupts resume.
                    format: int32
                    minimum: 0
                    type: integer
                  promiscuous:
                    description: promiscuous receives all frames.
                    type: boolean
                  rings:
                    description: rings is like ethtool -G. It needs a VF or a physical
                      NIC, like the next four.
                    properties:
                      rx:
                        description: rx is the size of a receive ring.
                        format: int32
                        minimum: 1
                        type: integer
                      tx:
                        description: tx is the size of a transmit ring.
                        format: int32
                        minimum: 1
                        type: integer
                    type: object
                  rpFilter:
                    description: 'rpFilter sets rp_filter, the reverse path filter:
                      0 is off, 1 is strict and 2 is loose.'
                    format: int32
                    maximum: 2
                    minimum: 0
                    type: integer
                  sysctlIPv4:
                    additionalProperties:
                      description: SysctlValue is a whole number from -1 to 999.
                      pattern: ^(-1|0|[1-9][0-9]{0,2})$
                      type: string
                    description: sysctlIPv4 is like the claim parameter interfaceSysctlIPv4.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: 'only these sysctls are allowed: accept_local, accept_redirects,
                        accept_source_route, arp_accept, arp_announce, arp_filter,
                        arp_ignore, arp_notify, drop_gratuitous_arp, force_igmp_version,
                        forwarding, ignore_routes_with_linkdown, promote_secondaries,
                        proxy_arp, route_localnet, rp_filter, secure_redirects, send_redirects,
                        src_valid_mark'
                      rule: self.all(k, k in ['accept_local', 'accept_redirects',
                        'accept_source_route', 'arp_accept', 'arp_announce', 'arp_filter',
                        'arp_ignore', 'arp_notify', 'drop_gratuitous_arp', 'force_igmp_version',
                        'forwarding', 'ignore_routes_with_linkdown', 'promote_secondaries',
                        'proxy_arp', 'route_localnet', 'rp_filter', 'secure_redirects',
                        'send_redirects', 'src_valid_mark'])
                  sysctlIPv6:
                    additionalProperties:
                      description: SysctlValue is a whole number from -1 to 999.
                      pattern: ^(-1|0|[1-9][0-9]{0,2})$
                      type: string
                    description: sysctlIPv6 is like interfaceSysctlIPv6.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: 'only these sysctls are allowed: accept_dad, accept_ra,
                        accept_ra_defrtr, accept_ra_pinfo, accept_ra_rt_info_max_plen,
                        accept_ra_rt_info_min_plen, accept_ra_rtr_pref, accept_redirects,
                        accept_source_route, addr_gen_mode, autoconf, dad_transmits,
                        disable_ipv6, forwarding, hop_limit, ignore_routes_with_linkdown,
                        keep_addr_on_down, ndisc_notify, proxy_ndp, router_solicitations,
                        use_tempaddr'
                      rule: self.all(k, k in ['accept_dad', 'accept_ra', 'accept_ra_defrtr',
                        'accept_ra_pinfo', 'accept_ra_rt_info_max_plen', 'accept_ra_rt_info_min_plen',
                        'accept_ra_rtr_pref', 'accept_redirects', 'accept_source_route',
                        'addr_gen_mode', 'autoconf', 'dad_transmits', 'disable_ipv6',
                        'forwarding', 'hop_limit', 'ignore_routes_with_linkdown',
                        'keep_addr_on_down', 'ndisc_notify', 'proxy_ndp', 'router_solicitations',
                        'use_tempaddr'])
                    - message: hop_limit must be 1 to 255, and addr_gen_mode 0, 1
                        or 3
                      rule: int(self.?hop_limit.orValue('1')) >= 1 && int(self.?hop_limit.orValue('1'))
                        <= 255 && self.?addr_gen_mode.orValue('0') in ['0', '1', '3']
                  vrf:
                    description: vrf puts the interface and its routes into a VRF.
                    properties:
                      name:
                        description: name names the VRF device, which networks can
                          share.
                        pattern: ^[A-Za-z0-9][A-Za-z0-9_.-]{0,14}$
                        type: string
                      table:
                        description: table is its routing table. By default the driver
                          chooses one.
                        format: int32
                        maximum: 1048575
                        minimum: 1
                        type: integer
                        x-kubernetes-validations:
                        - message: tables 253 to 255 belong to the kernel
                          rule: self < 253 || self > 255
                    required:
                    - name
                    type: object
                type: object
              keepOnEth0:
                description: |-
                  keepOnEth0 lists destinations that pods keep reaching through eth0, such as the LoadBalancer addresses on this
                  LAN. Each is an address, FIRST-LAST or a CIDR. They are never allocated from subnets.
                items:
                  maxLength: 81
                  type: string
                  x-kubernetes-validations:
                  - message: must be an address, FIRST-LAST or a CIDR without host
                      bits
                    rule: isIP(self) || isCIDR(self) && cidr(self) == cidr(self).masked()
                      || self.matches('^[^ -]+ *- *[^ -]+$') && isIP(self.find('^[^
                      -]+')) && isIP(self.find('[^ -]+$'))
                maxItems: 16
                type: array
                x-kubernetes-list-type: set
              mtu:
                description: mtu is the MTU in the pod, in bytes. It defaults to the
                  device's MTU. A VF's MTU cannot exceed its PF's.
                format: int32
                maximum: 65535
                minimum: 68
                type: integer
              namespaceSelector:
                description: |-
                  namespaceSelector selects the namespaces whose claims may join. An empty selector matches all. Anyone who can
                  label a namespace can grant it access.
                properties:
                  matchExpressions:
                    description: matchExpressions are further requirements.
                    items:
                      description: LabelSelectorRequirement is a requirement for one
                        label.
                      properties:
                        key:
                          description: key is the label's key.
                          maxLength: 317
                          type: string
                          x-kubernetes-validations:
                          - message: 'must be a label key: a name of at most 63 letters,
                              digits, ''-'', ''_'' and ''.'', beginning and ending
                              with a letter or digit, with or without a DNS subdomain
                              and ''/'' before it'
                            rule: self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$')
                        operator:
                          description: operator relates the key to the values. An
                            object without the label matches NotIn.
                          enum:
                          - In
                          - NotIn
                          - Exists
                          - DoesNotExist
                          type: string
                        values:
                          description: values are required for In and NotIn, and forbidden
                            otherwise.
                          items:
                            description: LabelValue is the value of a label.
                            maxLength: 63
                            type: string
                            x-kubernetes-validations:
                            - message: 'must be a label value: empty, or letters,
                                digits, ''-'', ''_'' and ''.'', beginning and ending
                                with a letter or digit'
                              rule: self.matches('^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$')
                          maxItems: 1024
                          type: array
                          x-kubernetes-list-type: atomic
                      required:
                      - key
                      - operator
                      type: object
                      x-kubernetes-validations:
                      - fieldPath: .values
                        message: must have at least one value for the operators In
                          and NotIn
                        rule: '!(self.operator in [''In'', ''NotIn'']) || (has(self.values)
                          && self.values.size() > 0)'
                      - fieldPath: .values
                        message: must be left out for the operators Exists and DoesNotExist
                        rule: '!(self.operator in [''Exists'', ''DoesNotExist''])
                          || !has(self.values) || self.values.size() == 0'
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                  matchLabels:
                    additionalProperties:
                      description: LabelValue is the value of a label.
                      maxLength: 63
                      type: string
                      x-kubernetes-validations:
                      - message: 'must be a label value: empty, or letters, digits,
                          ''-'', ''_'' and ''.'', beginning and ending with a letter
                          or digit'
                        rule: self.matches('^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$')
                    description: matchLabels are labels that an object must have,
                      with these values.
                    maxProperties: 64
                    type: object
                    x-kubernetes-validations:
                    - message: a label key must have 1 to 317 characters
                      rule: self.all(key, key.size() > 0 && key.size() <= 317)
                type: object
                x-kubernetes-map-type: atomic
              partitionKey:
                description: |-
                  partitionKey is the InfiniBand partition of IPoIB children, such as 0x8001. It defaults to the parent's. If it is
                  set, other devices are refused.
                format: int32
                maximum: 65535
                minimum: 1
                type: integer
                x-kubernetes-validations:
                - message: '0x8000 is only the membership bit: add the partition''s
                    number'
                  rule: self != 32768
              policy:
                description: policy says how the network enforces MultiNetworkPolicies,
                  which it does without this field too.
                properties:
                  attachments:
                    description: |-
                      attachments lists the NetworkAttachmentDefinitions that the network replaces, as namespace/name. A policy for
                      one of them applies to the network.
                    items:
                      pattern: ^[-a-z0-9]{1,63}/[-.a-z0-9]{1,253}$
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: set
                  mode:
                    description: |-
                      mode decides about pods that can bypass the rules with VFIO, RDMA, NET_ADMIN, NET_RAW or a privileged container.
                      By default, NET_RAW cannot send past the rules, and the claim's status reports the other bypasses. BestEffort
                      reports NET_RAW too, instead of filtering it. Strict refuses all such pods.
                    enum:
                    - BestEffort
                    - Strict
                    type: string
                type: object
              policyRouting:
                description: |-
                  policyRouting gives each device its own routing table for traffic from its addresses, so that two devices in one
                  subnet each reply on their own interface. An empty object enables it.
                properties:
                  derive:
                    description: |-
                      derive adds a route derived from each IPv4 address, as the amd-host-device CNI plugin does. Without subnets it
                      uses the NIC's own addresses, and claims must set keepAddresses.
                    properties:
                      nexthopNetAddrOffset:
                        description: |-
                          nexthopNetAddrOffset is the next hop's offset in the subnet; 1 is the first host. That address is never
                          allocated. In a /31 the other address is the next hop instead.
                        format: int64
                        maximum: 4294967295
                        minimum: 0
                        type: integer
                      routeDstPrefixLen:
                        description: |-
                          routeDstPrefixLen is the prefix length to which the address is masked to form the destination. 0 gives a default
                          route.
                        format: int32
                        maximum: 32
                        minimum: 0
                        type: integer
                    required:
                    - nexthopNetAddrOffset
                    - routeDstPrefixLen
                    type: object
                type: object
              pools:
                description: |-
                  pools lists the pools whose devices are connected to this network. Devices from other pools are refused. Without
                  device, pools and rails, all pools are allowed.
                items:
                  maxLength: 63
                  type: string
                  x-kubernetes-validations:
                  - message: 'must be a DNS subdomain: lower case letters, digits,
                      ''-'' and ''.'', each part beginning and ending with a letter
                      or digit'
                    rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                maxItems: 32
                type: array
                x-kubernetes-list-type: set
              rails:
                description: |-
                  rails replaces pools in a network whose settings follow the device. A device gets the subnets, VLAN and interface
                  name of its pool's rail. With subnets and without a VRF, it also gets its own routing table.
                items:
                  description: NetworkRail is the part of a network that the devices
                    of one pool are connected to.
                  properties:
                    podIfName:
                      description: |-
                        podIfName names the interface in the pod, unless the claim does. It defaults to the pool's name, and has at most
                        12 characters. A claim's further devices on the rail get the suffixes -1, -2 and so on.
                      pattern: ^[A-Za-z0-9][A-Za-z0-9_.-]{0,11}$
                      type: string
                    pool:
                      description: pool is the pool that holds the rail's devices
                        on every node.
                      maxLength: 63
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                      type: string
                    vlan:
                      description: vlan replaces the network's VLAN on this rail.
                      format: int32
                      maximum: 4094
                      minimum: 0
                      type: integer
                  required:
                  - pool
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - pool
                x-kubernetes-list-type: map
              rdma:
                description: rdma holds the settings of devices whose claims request
                  RDMA.
                properties:
                  trafficClass:
                    description: 'trafficClass is the RoCE traffic class: four times
                      the DSCP, plus the ECN bits. Programs can choose another.'
                    format: int32
                    maximum: 255
                    minimum: 0
                    type: integer
                type: object
              reachableFromNode:
                description: |-
                  reachableFromNode lets a node reach its own macvlan and ipvlan pods at their addresses in this network. The node
                  needs an address in their subnet.
                type: boolean
              routes:
                description: |-
                  routes are added in the pod, besides the subnet routes. A route that the pod already has is refused. Routes of
                  other interfaces are not changed. With dhcp, the IPv4 routes must be for multicast or 255.255.255.255. With
                  slaac, the only IPv6 route is ff00::/8.
                items:
                  description: NetworkRoute is a route in the pod.
                  properties:
                    metric:
                      default: 0
                      description: metric is the route's priority; the lowest wins.
                        0 uses the kernel's default.
                      format: int32
                      maximum: 2147483647
                      minimum: 0
                      type: integer
                    preferred:
                      description: preferred makes a default route win over eth0's.
                      type: boolean
                    to:
                      description: to is the destination, 0.0.0.0/0 or ::/0 for a
                        default route.
                      maxLength: 43
                      type: string
                      x-kubernetes-validations:
                      - message: must be an address or a CIDR without host bits
                        messageExpression: '''must be an address or a CIDR without
                          host bits; write %s''.format([self == ''default'' ? ''0.0.0.0/0
                          or ::/0'' : self.matches(''^[0-9.]+[ /](255[.]){1,3}(255|254|252|248|240|224|192|128|0)([.]0){0,2}$'')
                          ? ''%s/%d''.format([self.find(''[0-9.]+''), self.find(''[0-9.]+$'').split(''.'',
                          4).map(n, [0, 128, 192, 224, 240, 248, 252, 254, 255].indexOf(int(n))).sum()])
                          : string(cidr(self.find(''[0-9A-Fa-f:./]+'')).masked())])'
                        rule: isIP(self) || isCIDR(self) && cidr(self) == cidr(self).masked()
                    via:
                      description: |-
                        via is the next hop, and is never allocated. It defaults to the gateway of the device's subnet. 0.0.0.0 or ::
                        means none.
                      maxLength: 39
                      type: string
                      x-kubernetes-validations:
                      - message: must be an IP address
                        messageExpression: '''must be an IP address; write %s''.format([string(ip(self.find(''[0-9A-Fa-f:.]+'')))])'
                        rule: isIP(self)
                      - message: must be unicast or all zero
                        rule: '!isIP(self) || ip(self).isGlobalUnicast() || ip(self).isLinkLocalUnicast()
                          || ip(self).isUnspecified()'
                  required:
                  - to
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .via
                    message: must be in the same IP family as the destination
                    rule: '!has(self.via) || !isIP(self.via) || !isCIDR(self.to) ||
                      ip(self.via).family() == cidr(self.to).ip().family()'
                  - fieldPath: .preferred
                    message: only a default route can be preferred
                    rule: '!has(self.preferred) || !self.preferred || self.to.endsWith(''/0'')'
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - to
                - metric
                x-kubernetes-list-type: map
                x-kubernetes-validations:
                - message: two routes to one destination need different metrics
                  rule: self.all(i, a, self.all(j, b, i >= j || a.metric != b.metric
                    && !(a.metric + b.metric == 1024 && a.metric * b.metric == 0 &&
                    a.to.contains(':')) || !isCIDR(a.to) || !isCIDR(b.to) || !(cidr(a.to)
                    == cidr(b.to))))
              slaac:
                description: slaac gets the IPv6 addresses from the routers' advertisements
                  instead of subnets. An empty object enables it.
                properties:
                  defaultRoute:
                    description: |-
                      defaultRoute sends all IPv6 traffic that leaves the cluster through the advertising router. Without it, only
                      replies go there.
                    type: boolean
                type: object
              subnets:
                description: |-
                  subnets provide the addresses. A device gets one address per IP family, from the first subnet that selects its
                  node and pool and has a free address. Without subnets it gets none.
                items:
                  description: NetworkSubnet is a subnet of a network.
                  properties:
                    cidr:
                      description: cidr is the subnet, for example 192.0.2.0/24 or
                        2001:db8::/64.
                      maxLength: 43
                      type: string
                      x-kubernetes-validations:
                      - message: must be a CIDR without host bits
                        messageExpression: '''must be a CIDR without host bits; write
                          %s''.format([self.matches(''^[0-9.]+[ /](255[.]){1,3}(255|254|252|248|240|224|192|128|0)([.]0){0,2}$'')
                          ? ''%s/%d''.format([self.find(''[0-9.]+''), self.find(''[0-9.]+$'').split(''.'',
                          4).map(n, [0, 128, 192, 224, 240, 248, 252, 254, 255].indexOf(int(n))).sum()])
                          : string(cidr(self.find(''[0-9A-Fa-f:./]+'')).masked())])'
                        rule: isCIDR(self) && cidr(self) == cidr(self).masked()
                      - message: must be unicast, and not loopback or link-local
                        rule: '!isCIDR(self) || cidr(self).masked().ip().isGlobalUnicast()'
                    exclude:
                      description: exclude lists addresses that are never allocated.
                      items:
                        maxLength: 81
                        type: string
                        x-kubernetes-validations:
                        - message: must be an address, FIRST-LAST or a CIDR without
                            host bits
                          messageExpression: '''must be an address, FIRST-LAST or
                            a CIDR without host bits; write %s''.format([isCIDR(self)
                            ? ''%s for one address, or %s for all''.format([self.find(''[^/]+''),
                            string(cidr(self).masked())]) : self.matches(''^[0-9.]+[
                            /](255[.]){1,3}(255|254|252|248|240|224|192|128|0)([.]0){0,2}$'')
                            ? ''%s/%d''.format([self.find(''[0-9.]+''), self.find(''[0-9.]+$'').split(''.'',
                            4).map(n, [0, 128, 192, 224, 240, 248, 252, 254, 255].indexOf(int(n))).sum()])
                            : string(cidr(self.find(''[0-9A-Fa-f:./]+'')).masked())])'
                          rule: isIP(self) || isCIDR(self) && cidr(self) == cidr(self).masked()
                            || self.matches('^[^ -]+ *- *[^ -]+$') && isIP(self.find('^[^
                            -]+')) && isIP(self.find('[^ -]+$'))
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: set
                    gateway:
                      description: gateway is the subnet's router and the next hop
                        of routes without via. It does not add a default route.
                      maxLength: 39
                      type: string
                      x-kubernetes-validations:
                      - message: must be an IP address
                        messageExpression: '''must be an IP address; write %s''.format([string(ip(self.find(''[0-9A-Fa-f:.]+'')))])'
                        rule: isIP(self)
                      - message: must be unicast
                        rule: '!isIP(self) || ip(self).isGlobalUnicast() || ip(self).isLinkLocalUnicast()'
                    nodeSelector:
                      description: nodeSelector limits the subnet to nodes with these
                        Node labels, such as one rack. If unset, all nodes use it.
                      properties:
                        matchLabels:
                          additionalProperties:
                            description: LabelValue is the value of a label.
                            maxLength: 63
                            type: string
                            x-kubernetes-validations:
                            - message: 'must be a label value: empty, or letters,
                                digits, ''-'', ''_'' and ''.'', beginning and ending
                                with a letter or digit'
                              rule: self.matches('^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$')
                          description: matchLabels are labels that a node must have,
                            with these values.
                          maxProperties: 16
                          type: object
                          x-kubernetes-validations:
                          - message: a label key must have 1 to 317 characters
                            rule: self.all(key, key.size() > 0 && key.size() <= 317)
                      type: object
                      x-kubernetes-map-type: atomic
                    perNode:
                      description: |-
                        perNode gives each node its own prefix of the subnet, for a routed fabric. It excludes gateway, ranges and
                        staticRanges.
                      properties:
                        excludeOffsets:
                          description: excludeOffsets lists positions in each prefix
                            that are never allocated, such as those of redundant routers.
                          items:
                            description: OffsetRange is an inclusive range of positions
                              in a prefix.
                            properties:
                              from:
                                description: from is the first position.
                                format: int32
                                minimum: 0
                                type: integer
                              to:
                                description: to is the last position.
                                format: int32
                                type: integer
                            required:
                            - from
                            - to
                            type: object
                            x-kubernetes-validations:
                            - message: from must not be greater than to
                              rule: self.from <= self.to
                          maxItems: 16
                          type: array
                          x-kubernetes-list-type: atomic
                        gatewayOffset:
                          description: |-
                            gatewayOffset is the gateway's position in each prefix; 0 is the first address. Pods reach the other nodes'
                            prefixes through the gateway. If unset, there is no gateway.
                          format: int32
                          minimum: 0
                          type: integer
                        prefixLength:
                          description: prefixLength is the length of a carved prefix,
                            at most 31 for IPv4. A change applies only to new prefixes.
                          format: int32
                          maximum: 127
                          minimum: 1
                          type: integer
                        source:
                          description: |-
                            source is Carved (the default) if the operator chooses the prefixes that you do not list, Listed if you list them
                            all in CiliumNetworkDriverPrefixSets, or Parent for the prefix of the address of the device's PF or parent.
                          enum:
                          - Carved
                          - Listed
                          - Parent
                          type: string
                      type: object
                      x-kubernetes-validations:
                      - fieldPath: .prefixLength
                        message: is required with the source Carved, and not allowed
                          with another
                        rule: has(self.prefixLength) == (!has(self.source) || self.source
                          == 'Carved')
                    pool:
                      description: pool limits the subnet to the rail with this pool.
                        If unset, all rails use it.
                      maxLength: 63
                      type: string
                    ranges:
                      description: |-
                        ranges limits the allocatable addresses; by default the whole subnet is used. The gateway is never allocated. In
                        a subnet of more than two addresses, neither are the first address and the IPv4 broadcast address.
                      items:
                        description: AddressRange is an inclusive range of addresses.
                        properties:
                          from:
                            description: from is the first address.
                            maxLength: 39
                            type: string
                            x-kubernetes-validations:
                            - message: must be an IP address
                              messageExpression: '''must be an IP address; write %s''.format([string(ip(self.find(''[0-9A-Fa-f:.]+'')))])'
                              rule: isIP(self)
                          to:
                            description: to is the last address. It must not be lower
                              than from.
                            maxLength: 39
                            type: string
                            x-kubernetes-validations:
                            - message: must be an IP address
                              messageExpression: '''must be an IP address; write %s''.format([string(ip(self.find(''[0-9A-Fa-f:.]+'')))])'
                              rule: isIP(self)
                        required:
                        - from
                        - to
                        type: object
                        x-kubernetes-validations:
                        - message: from must not be greater than to
                          rule: '!isIP(self.from) || !isIP(self.to) || self.from.contains('':'')
                            || self.to.contains('':'') || [0, 1, 2, 3].map(i, (int(self.to.split(''.'',
                            4)[i]) - int(self.from.split(''.'', 4)[i])) * [16777216,
                            65536, 256, 1][i]).sum() >= 0'
                      maxItems: 16
                      type: array
                      x-kubernetes-list-type: atomic
                    staticRanges:
                      description: staticRanges are allocated only to claims that
                        request an address.
                      items:
                        description: AddressRange is an inclusive range of addresses.
                        properties:
                          from:
                            description: from is the first address.
                            maxLength: 39
                            type: string
                            x-kubernetes-validations:
                            - message: must be an IP address
                              messageExpression: '''must be an IP address; write %s''.format([string(ip(self.find(''[0-9A-Fa-f:.]+'')))])'
                              rule: isIP(self)
                          to:
                            description: to is the last address. It must not be lower
                              than from.
                            maxLength: 39
                            type: string
                            x-kubernetes-validations:
                            - message: must be an IP address
                              messageExpression: '''must be an IP address; write %s''.format([string(ip(self.find(''[0-9A-Fa-f:.]+'')))])'
                              rule: isIP(self)
                        required:
                        - from
                        - to
                        type: object
                        x-kubernetes-validations:
                        - message: from must not be greater than to
                          rule: '!isIP(self.from) || !isIP(self.to) || self.from.contains('':'')
                            || self.to.contains('':'') || [0, 1, 2, 3].map(i, (int(self.to.split(''.'',
                            4)[i]) - int(self.from.split(''.'', 4)[i])) * [16777216,
                            65536, 256, 1][i]).sum() >= 0'
                      maxItems: 16
                      type: array
                      x-kubernetes-list-type: atomic
                  required:
                  - cidr
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .gateway
                    message: the gateway must be in the subnet's IP family
                    rule: '!has(self.gateway) || !isIP(self.gateway) || !isCIDR(self.cidr)
                      || ip(self.gateway).family() == cidr(self.cidr).ip().family()'
                  - fieldPath: .gateway
                    message: the gateway must not be a network or broadcast address
                    rule: '!has(self.gateway) || self.gateway.contains('':'') || !isIP(self.gateway)
                      || !isCIDR(self.cidr) || cidr(self.cidr).prefixLength() > 30
                      || !cidr(self.cidr).containsIP(self.gateway) || !(cidr(self.cidr).ip()
                      == ip(self.gateway)) && !self.gateway.split(''.'', 4).all(i,
                      n, cidr(self.cidr).prefixLength() >= 8 * i + 8 || (int(n) +
                      1) % [256, 128, 64, 32, 16, 8, 4, 2][cidr(self.cidr).prefixLength()
                      > 8 * i ? cidr(self.cidr).prefixLength() - 8 * i : 0] == 0)'
                  - fieldPath: .gateway
                    message: the gateway must not be the subnet's only address
                    rule: '!has(self.gateway) || !isIP(self.gateway) || !isCIDR(self.cidr)
                      || !cidr(self.cidr).containsIP(self.gateway) || cidr(self.cidr).prefixLength()
                      < (self.cidr.contains('':'') ? 128 : 32)'
                  - fieldPath: .ranges
                    message: a range must be in the subnet
                    rule: '!has(self.ranges) || !isCIDR(self.cidr) || self.ranges.all(r,
                      (!isIP(r.from) || cidr(self.cidr).containsIP(r.from)) && (!isIP(r.to)
                      || cidr(self.cidr).containsIP(r.to)))'
                  - fieldPath: .staticRanges
                    message: a static range must be in the subnet
                    rule: '!has(self.staticRanges) || !isCIDR(self.cidr) || self.staticRanges.all(r,
                      (!isIP(r.from) || cidr(self.cidr).containsIP(r.from)) && (!isIP(r.to)
                      || cidr(self.cidr).containsIP(r.to)))'
                  - fieldPath: .perNode
                    message: 'excludes gateway, ranges and staticRanges: use gatewayOffset
                      and exclude'
                    rule: '!has(self.perNode) || !has(self.gateway) && !has(self.ranges)
                      && !has(self.staticRanges)'
                  - fieldPath: .perNode.prefixLength
                    message: must be at least the subnet's prefix length, and at most
                      31 for IPv4
                    rule: '!has(self.perNode) || !has(self.perNode.prefixLength) ||
                      !isCIDR(self.cidr) || self.perNode.prefixLength >= cidr(self.cidr).prefixLength()
                      && (self.cidr.contains('':'') || self.perNode.prefixLength <=
                      31)'
                maxItems: 256
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - cidr
                x-kubernetes-list-type: map
              vf:
                description: |-
                  vf holds VF settings, which are restored on release. Unset fields keep the host's values. If any is set, devices
                  other than VFs are refused.
                properties:
                  linkState:
                    description: |-
                      linkState is the VF's link state. Auto follows the PF, Enable is up even if the PF has no carrier, and Disable is
                      down.
                    enum:
                    - Auto
                    - Enable
                    - Disable
                    type: string
                  maxTxRate:
                    description: maxTxRate is the transmit rate limit in Mbit/s. 0
                      means no limit.
                    format: int32
                    minimum: 0
                    type: integer
                  minTxRate:
                    description: minTxRate is the guaranteed transmit rate in Mbit/s.
                      0 means none.
                    format: int32
                    minimum: 0
                    type: integer
                  spoofCheck:
                    description: spoofCheck drops frames whose source MAC address
                      is not the VF's.
                    type: boolean
                  trust:
                    description: trust lets the pod change the VF's MAC address and
                      use promiscuous mode. The details depend on the PF's driver.
                    type: boolean
                type: object
                x-kubernetes-validations:
                - fieldPath: .minTxRate
                  message: must not be more than maxTxRate
                  rule: '!has(self.minTxRate) || !has(self.maxTxRate) || self.maxTxRate
                    == 0 || self.minTxRate <= self.maxTxRate'
              vlan:
                default: 0
                description: |-
                  vlan is the VLAN ID that the PF, the parent or the bridge enforces. Devices that cannot enforce a VLAN are refused.
                  With 0, a VF sends the pod's frames unchanged, even tagged ones.
                format: int32
                maximum: 4094
                minimum: 0
                type: integer
              vlanPriority:
                description: vlanPriority is the 802.1p priority in the VLAN tag.
                  It defaults to 0.
                format: int32
                maximum: 7
                minimum: 0
                type: integer
              vlanProtocol:
                description: vlanProtocol is the protocol of the VLAN tag. It defaults
                  to 802.1Q. Few PFs support 802.1ad.
                enum:
                - 802.1Q
                - 802.1ad
                type: string
            required:
            - namespaceSelector
            type: object
            x-kubernetes-validations:
            - fieldPath: .vlanPriority
              message: 'vlanPriority requires a VLAN: set vlan or remove vlanPriority'
              rule: '!has(self.vlanPriority) || self.vlanPriority == 0 || (has(self.vlan)
                && self.vlan > 0)'
            - fieldPath: .subnets
              message: two subnets of a network must not overlap
              rule: '!has(self.subnets) || self.subnets.size() > 64 || self.subnets.all(i,
                a, self.subnets.all(j, b, i == j || !isCIDR(a.cidr) || !isCIDR(b.cidr)
                || !cidr(a.cidr).containsCIDR(b.cidr)))'
            - fieldPath: .routes
              message: a route needs a subnet of its IP family; dhcp allows only multicast
                and 255.255.255.255, and slaac ff00::/8, without via
              rule: '!has(self.routes) || self.routes.all(r, has(self.subnets) &&
                self.subnets.exists(s, s.cidr.contains('':'') == r.to.contains('':''))
                || has(self.dhcp) && r.?via.orValue(''0.0.0.0'') == ''0.0.0.0'' &&
                r.to.matches(''^(22[4-9][.]|23[0-9][.]|(255[.]){3}255)'') && !r.to.endsWith(''/3'')
                || has(self.slaac) && !has(r.via) && r.to == ''ff00::/8'')'
            - fieldPath: .keepOnEth0
              message: a range needs dhcp or a subnet of its IP family
              rule: '!has(self.keepOnEth0) || self.keepOnEth0.all(k, has(self.dhcp)
                && !k.contains('':'') || has(self.subnets) && self.subnets.exists(s,
                s.cidr.contains('':'') == k.contains('':'')))'
            - fieldPath: .routes
              message: 'the subnet has a route already: remove the route to it'
              rule: '!has(self.routes) || !has(self.subnets) || self.subnets.size()
                > 64 || self.routes.all(r, !isCIDR(r.to) || r.metric != (r.to.contains('':'')
                ? 256 : 0) || self.subnets.map(s, isCIDR(s.cidr) && s.cidr.contains('':'')
                == r.to.contains('':''), cidr(s.cidr) == cidr(r.to)) != [true])'
            - fieldPath: .routes
              message: via must not be a broadcast address
              rule: '!has(self.routes) || !has(self.subnets) || self.subnets.size()
                > 64 || self.routes.all(r, !has(r.via) || self.subnets.all(s, r.via.contains('':'')
                || !isIP(r.via) || !isCIDR(s.cidr) || cidr(s.cidr).prefixLength()
                > 30 || !cidr(s.cidr).containsIP(r.via) || !r.via.split(''.'', 4).all(i,
                n, cidr(s.cidr).prefixLength() >= 8 * i + 8 || (int(n) + 1) % [256,
                128, 64, 32, 16, 8, 4, 2][cidr(s.cidr).prefixLength() > 8 * i ? cidr(s.cidr).prefixLength()
                - 8 * i : 0] == 0)))'
            - fieldPath: .interface.sysctlIPv6
              message: 'disable_ipv6 excludes IPv6 subnets: remove one of them'
              rule: self.?interface.?sysctlIPv6.?disable_ipv6.orValue('0') == '0'
                || !has(self.subnets) || !self.subnets.exists(s, s.cidr.contains(':'))
            - fieldPath: .policyRouting
              message: policyRouting requires subnets or derive
              rule: '!has(self.policyRouting) || has(self.policyRouting.derive) ||
                has(self.subnets)'
            - fieldPath: .addressReuse
              message: addressReuse requires subnets or slaac
              rule: '!has(self.addressReuse) || self.addressReuse.mode == ''None''
                || has(self.subnets) || has(self.slaac)'
            - fieldPath: .mtu
              message: must be at least 1280 in a network with IPv6
              rule: '!has(self.mtu) || self.mtu >= 1280 || !has(self.subnets) || self.subnets.all(s,
                !isCIDR(s.cidr) || cidr(s.cidr).ip().family() == 4)'
            - fieldPath: .vlanProtocol
              message: 'vlanProtocol requires a VLAN: set vlan or remove vlanProtocol'
              rule: '!has(self.vlanProtocol) || self.vlanProtocol == ''802.1Q'' ||
                (has(self.vlan) && self.vlan > 0)'
            - fieldPath: .dhcp
              message: 'dhcp replaces IPv4 subnets: remove one of them'
              rule: '!has(self.dhcp) || !has(self.subnets) || self.subnets.all(s,
                s.cidr.contains('':''))'
            - fieldPath: .interface.vrf
              message: 'a VRF has its own routing table: remove policyRouting and
                preferred routes'
              rule: '!has(self.interface) || !has(self.interface.vrf) || !has(self.policyRouting)
                && (!has(self.routes) || !self.routes.exists(r, has(r.preferred) &&
                r.preferred))'
            - fieldPath: .pools
              message: 'rails lists the pools already: remove pools'
              rule: '!has(self.rails) || !has(self.pools)'
            - fieldPath: .subnets
              message: the pool of a subnet must be listed in rails
              rule: '!has(self.subnets) || self.subnets.all(s, !has(s.pool) || has(self.rails)
                && self.rails.exists(r, r.pool == s.pool))'
            - fieldPath: .deviceClass
              message: deviceClass requires device, pools or rails
              rule: '!has(self.deviceClass) || has(self.device) || has(self.pools)
                && self.pools.size() > 0 || has(self.rails) && self.rails.size() >
                0'
            - fieldPath: .device
              message: 'device requires deviceClass: add deviceClass: {}'
              rule: '!has(self.device) || has(self.deviceClass)'
            - fieldPath: .device
              message: 'device replaces pools and rails: remove one of them'
              rule: '!has(self.device) || self.?pools.orValue([]).size() + self.?rails.orValue([]).size()
                == 0'
            - fieldPath: .vlan
              message: 'the driver cannot confine a physical NIC to a VLAN: set it
                on the switch port'
              rule: '!self.?device.?nic.hasValue() || self.?vlan.orValue(0) == 0'
            - fieldPath: .deviceClass.driver
              message: applies only to sriov and nic
              rule: '!has(self.device) || !self.?deviceClass.?driver.hasValue() ||
                has(self.device.sriov) || has(self.device.nic)'
            - fieldPath: .deviceClass.rdma
              message: 'needs sriov, nic, or a macvlan or ipvlan parent with rdma:
                true'
              rule: '!has(self.device) || !self.?deviceClass.?rdma.orValue(false)
                || has(self.device.sriov) || has(self.device.nic) || self.device.?macvlan.?rdma.orValue(false)
                || self.device.?ipvlan.?rdma.orValue(false)'
            - fieldPath: .deviceClass.podIfName
              message: 'rails name their own interfaces: remove podIfName'
              rule: '!has(self.rails) || !self.?deviceClass.?podIfName.hasValue()'
            - fieldPath: .deviceClass.driver
              message: 'a VF with vfio-pci cannot get a lease: replace dhcp with subnets'
              rule: '!has(self.dhcp) || !self.?deviceClass.?driver.hasValue()'
            - fieldPath: .vf
              message: applies only to device.sriov
              optionalOldSelf: true
              rule: '!(has(self.device) && !has(self.device.sriov) && has(self.vf)
                && (has(self.vf.trust) || has(self.vf.spoofCheck) || has(self.vf.linkState)
                || has(self.vf.minTxRate) || has(self.vf.maxTxRate))) || oldSelf.hasValue()
                && has(oldSelf.value().device) && !has(oldSelf.value().device.sriov)
                && has(oldSelf.value().vf) && (has(oldSelf.value().vf.trust) || has(oldSelf.value().vf.spoofCheck)
                || has(oldSelf.value().vf.linkState) || has(oldSelf.value().vf.minTxRate)
                || has(oldSelf.value().vf.maxTxRate))'
            - fieldPath: .device
              message: vlanPriority and vlanProtocol apply only to device.sriov
              optionalOldSelf: true
              rule: '!(has(self.device) && !has(self.device.sriov) && (self.?vlanPriority.orValue(0)
                != 0 || self.?vlanProtocol.orValue(''802.1Q'') != ''802.1Q'')) ||
                oldSelf.hasValue() && has(oldSelf.value().device) && !has(oldSelf.value().device.sriov)
                && (oldSelf.value().?vlanPriority.orValue(0) != 0 || oldSelf.value().?vlanProtocol.orValue(''802.1Q'')
                != ''802.1Q'')'
            - fieldPath: .partitionKey
              message: applies only to pools of IPoIB children
              optionalOldSelf: true
              rule: '!(has(self.device) && has(self.partitionKey)) || oldSelf.hasValue()
                && has(oldSelf.value().device) && has(oldSelf.value().partitionKey)'
            - fieldPath: .interface
              message: rings, channels, coalescing and busy polling apply only to
                device.sriov and device.nic
              optionalOldSelf: true
              rule: '!(has(self.device) && !has(self.device.sriov) && !has(self.device.nic)
                && has(self.interface) && (has(self.interface.rings) || has(self.interface.channels)
                || has(self.interface.coalescing) || has(self.interface.napiDeferHardIRQs)
                || has(self.interface.groFlushTimeout))) || oldSelf.hasValue() &&
                has(oldSelf.value().device) && !has(oldSelf.value().device.sriov)
                && !has(oldSelf.value().device.nic) && has(oldSelf.value().interface)
                && (has(oldSelf.value().interface.rings) || has(oldSelf.value().interface.channels)
                || has(oldSelf.value().interface.coalescing) || has(oldSelf.value().interface.napiDeferHardIRQs)
                || has(oldSelf.value().interface.groFlushTimeout))'
            - fieldPath: .deviceClass.clock
              message: applies only to sriov and nic
              optionalOldSelf: true
              rule: '!(has(self.device) && !has(self.device.sriov) && !has(self.device.nic)
                && self.?deviceClass.?clock.hasValue()) || oldSelf.hasValue() && has(oldSelf.value().device)
                && !has(oldSelf.value().device.sriov) && !has(oldSelf.value().device.nic)
                && oldSelf.value().?deviceClass.?clock.hasValue()'
            - fieldPath: .device.ipvlan.mode
              message: 'the mode L3 excludes dhcp and vlan: use L2'
              optionalOldSelf: true
              rule: '!(self.?device.?ipvlan.?mode.orValue(''L2'') == ''L3'' && (has(self.dhcp)
                || self.?vlan.orValue(0) != 0)) || oldSelf.hasValue() && oldSelf.value().?device.?ipvlan.?mode.orValue(''L2'')
                == ''L3'' && (has(oldSelf.value().dhcp) || oldSelf.value().?vlan.orValue(0)
                != 0)'
            - fieldPath: .bandwidth
              message: 'vfio-pci and RDMA bypass the limit: use vf.maxTxRate'
              rule: '!has(self.bandwidth) || !self.?deviceClass.?driver.hasValue()
                && !self.?deviceClass.?rdma.orValue(false)'
            - fieldPath: .slaac
              message: 'slaac replaces IPv6 subnets: remove one of them'
              rule: '!has(self.slaac) || !has(self.subnets) || !self.subnets.exists(s,
                s.cidr.contains('':''))'
            - fieldPath: .mtu
              message: must be at least 1280 in a network with IPv6
              rule: '!has(self.slaac) || self.?mtu.orValue(1280) >= 1280'
            - fieldPath: .slaac
              message: 'slaac sets acceptRA, accept_ra, accept_ra_pinfo, addr_gen_mode,
                autoconf, disable_ipv6 and router_solicitations itself: remove them
                from interface'
              rule: '!has(self.slaac) || !self.?interface.?acceptRA.hasValue() &&
                (!self.?interface.?sysctlIPv6.hasValue() || ![''accept_ra'', ''accept_ra_pinfo'',
                ''addr_gen_mode'', ''autoconf'', ''disable_ipv6'', ''router_solicitations''].exists(k,
                k in self.interface.sysctlIPv6))'
            - fieldPath: .slaac
              message: 'a userspace driver or a virtual machine does its own SLAAC:
                remove slaac'
              rule: '!has(self.slaac) || !self.?deviceClass.?driver.hasValue() &&
                self.?addressOwner.orValue(''Pod'') == ''Pod'''
            - fieldPath: .slaac
              message: 'ipvlan in the mode L3 hears no router: use L2'
              rule: '!has(self.slaac) || self.?device.?ipvlan.?mode.orValue(''L2'')
                != ''L3'''
            - fieldPath: .reachableFromNode
              message: applies only to macvlan and ipvlan
              rule: '!self.?reachableFromNode.orValue(false) || !has(self.device)
                || !has(self.device.bridge) && !has(self.device.sriov) && !has(self.device.nic)'
            - fieldPath: .reachableFromNode
              message: needs the mode bridge for macvlan, or L2 for ipvlan
              rule: '!self.?reachableFromNode.orValue(false) || self.?device.?macvlan.?mode.orValue(''bridge'')
                == ''bridge'' && self.?device.?ipvlan.?mode.orValue(''L2'') == ''L2'''
            - fieldPath: .reachableFromNode
              message: needs subnets, dhcp or slaac
              rule: '!self.?reachableFromNode.orValue(false) || has(self.subnets)
                || has(self.dhcp) || has(self.slaac)'
            - fieldPath: .slaac
              message: 'a VRF has its own default route: remove defaultRoute'
              rule: '!self.?slaac.?defaultRoute.orValue(false) || !self.?interface.?vrf.hasValue()'
          status:
            default:
              observedGeneration: -1
            description: status is written by the operator. Its default tells GitOps
              tools to wait for that.
            properties:
              claims:
                description: claims is the number of claims that have an address.
                format: int32
                type: integer
              conditions:
                description: |-
                  conditions are Ready, Serving, Conflicting and Untagged. Where they apply, there are also ClassReady,
                  PrefixesAssigned, LoadBalancerConflict, ClusterOverlap, Reconciling and Stalled.
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: |-
                        lastTransitionTime is the last time the condition transitioned from one status to another.
                        This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: |-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: |-
                        observedGeneration represents the .metadata.generation that the condition was set based upon.
                        For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date
                        with respect to the current state of the instance.
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      description: |-
                        reason contains a programmatic identifier indicating the reason for the condition's last transition.
                        Producers of specific condition types may define expected values and meanings for this field,
                        and whether the values are considered a guaranteed API.
                        The value should be a CamelCase string.
                        This field may not be empty.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              disjointGeneration:
                description: disjointGeneration equals the generation while no other
                  network affects this one. Agents then read no others.
                format: int64
                type: integer
              free:
                description: free summarizes the free addresses for display, such
                  as "250 IPv4, 2^64 IPv6".
                maxLength: 64
                type: string
              freeAddresses:
                description: freeAddresses is the number of free addresses, capped
                  at 2^63-1.
                format: int64
                type: integer
              hasServed:
                description: hasServed is true once a node has served the network.
                  An overlap with the cluster's ranges then stops no pod.
                type: boolean
              loadBalancerAddresses:
                description: loadBalancerAddresses belong to LoadBalancer Services.
                  Automatic allocation skips them.
                items:
                  maxLength: 45
                  type: string
                maxItems: 1024
                type: array
                x-kubernetes-list-type: atomic
              observedGeneration:
                description: observedGeneration is the generation that this status
                  describes.
                format: int64
                type: integer
              reservedAddresses:
                description: reservedAddresses is the number of released addresses
                  that addressReuse reserves for pods.
                format: int64
                type: integer
              servingNodes:
                description: servingNodes is the number of nodes that have healthy
                  devices which suit the network, whether free or in use.
                format: int32
                minimum: 0
                type: integer
              subnets:
                description: subnets counts the addresses of each subnet.
                items:
                  description: NetworkSubnetStatus counts the addresses of a subnet.
                  properties:
                    cidr:
                      description: cidr is the subnet.
                      maxLength: 43
                      type: string
                    free:
                      description: free is the number of free addresses outside staticRanges,
                        capped at 2^63-1.
                      format: int64
                      type: integer
                    reserved:
                      description: reserved is the number of addresses reserved for
                        pods.
                      format: int64
                      type: integer
                    used:
                      description: used is the number of addresses in use.
                      format: int64
                      type: integer
                  required:
                  - cidr
                  - free
                  - used
                  type: object
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - cidr
                x-kubernetes-list-type: map
              usedAddresses:
                description: usedAddresses is the number of addresses in use.
                format: int64
                type: integer
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - fieldPath: .metadata
          message: the name of a network must have at most 63 characters and no dot
          rule: self.metadata.name.size() <= 63 && !self.metadata.name.contains('.')
        - fieldPath: .spec.deviceClass.podIfName
          message: 'the network''s name is reserved or longer than the 15 characters
            of an interface name: set podIfName'
          rule: '!has(self.spec.deviceClass) || has(self.spec.deviceClass.podIfName)
            || has(self.spec.deviceClass.driver) || has(self.spec.rails) || self.metadata.name.size()
            <= 15 && !(self.metadata.name in [''lo'', ''eth0'', ''all'', ''default''])'
    served: true
    storage: true
    subresources:
      status: {}
