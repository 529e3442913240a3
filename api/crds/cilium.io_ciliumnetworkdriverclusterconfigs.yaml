---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.22.0
  labels:
    io.cilium.k8s.crd.schema.version: 999.0.0
  name: ciliumnetworkdriverclusterconfigs.cilium.io
spec:
  group: cilium.io
  names:
    categories:
    - cilium
    kind: CiliumNetworkDriverClusterConfig
    listKind: CiliumNetworkDriverClusterConfigList
    plural: ciliumnetworkdriverclusterconfigs
    shortNames:
    - ndcc
    singular: ciliumnetworkdriverclusterconfig
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - description: Whether all its nodes are configured
      jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - description: Reason of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - description: Whether an older cluster config selects one of its nodes
      jsonPath: .status.conditions[?(@.type=="cilium.io/ConflictingClusterConfiguration")].status
      name: Conflict
      type: string
    - description: Nodes that the selector matches
      jsonPath: .status.matchedNodes
      name: Matched
      type: integer
    - description: Nodes that this config configures
      jsonPath: .status.configuredNodes
      name: Configured
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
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
          CiliumNetworkDriverClusterConfig configures the network driver on all nodes that its selector matches. The operator
          creates a CiliumNetworkDriverNodeConfig for each of them.

          Only one cluster config manages a node. If several match, the oldest wins, and the name breaks a tie. The others are
          in conflict and configure no node. Their existing node configs remain unchanged unless another cluster config manages
          the node.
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
            description: spec selects the nodes and holds their configuration.
            properties:
              nodeGroups:
                description: nodeGroups add to spec on some of the selected nodes.
                  All groups that match a node apply, in this order.
                items:
                  description: |-
                    NodeGroup adds to the configuration of some nodes of a cluster config. The operator validates the selector and the
                    patch, and reports a mistake in the cluster config's condition Ready.
                  properties:
                    name:
                      description: name identifies the group.
                      maxLength: 63
                      minLength: 1
                      type: string
                    nodeSelector:
                      description: nodeSelector selects nodes by the labels of their
                        CiliumNode objects.
                      properties:
                        matchExpressions:
                          description: matchExpressions is a list of label selector
                            requirements. The requirements are ANDed.
                          items:
                            description: |-
                              A label selector requirement is a selector that contains values, a key, and an operator that
                              relates the key and values.
                            properties:
                              key:
                                description: key is the label key that the selector
                                  applies to.
                                type: string
                              operator:
                                description: |-
                                  operator represents a key's relationship to a set of values.
                                  Valid operators are In, NotIn, Exists and DoesNotExist.
                                type: string
                              values:
                                description: |-
                                  values is an array of string values. If the operator is In or NotIn,
                                  the values array must be non-empty. If the operator is Exists or DoesNotExist,
                                  the values array must be empty. This array is replaced during a strategic
                                  merge patch.
                                items:
                                  type: string
                                type: array
                                x-kubernetes-list-type: atomic
                            required:
                            - key
                            - operator
                            type: object
                          type: array
                          x-kubernetes-list-type: atomic
                        matchLabels:
                          additionalProperties:
                            type: string
                          description: |-
                            matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels
                            map is equivalent to an element of matchExpressions, whose key field is "key", the
                            operator is "In", and the values array contains only "value". The requirements are ANDed.
                          type: object
                      type: object
                      x-kubernetes-map-type: atomic
                    patch:
                      description: |-
                        patch has the fields that these nodes add to spec. The entries of pools, parents and ifaces are merged by their
                        names. A patch cannot change a value that spec sets, and a pool of spec can only gain attributes.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  required:
                  - name
                  - nodeSelector
                  - patch
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              nodeSelector:
                description: nodeSelector selects nodes by the labels of their CiliumNode
                  objects. If unset or empty, it matches every node.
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
              spec:
                description: spec is copied into each node config, with the changes
                  of the node's groups.
                properties:
                  deviceManagerConfigs:
                    description: deviceManagerConfigs configures the device managers.
                      An omitted manager is disabled.
                    properties:
                      bridge:
                        description: bridge configures the manager of Linux bridges.
                        properties:
                          enabled:
                            default: false
                            description: enabled turns the manager on.
                            type: boolean
                          parents:
                            description: parents lists the bridges.
                            items:
                              description: BridgeParent is a Linux bridge to which
                                the agent connects pods.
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
                                  - message: 'must be an interface name: 1 to 15 printable
                                      ASCII characters without space, ''/'' and '':'',
                                      not ''.'' or ''..'''
                                    rule: self.matches('^[!-.0-9;-~]+$') && self !=
                                      '.' && self != '..'
                                links:
                                  description: links is the maximum number of ports
                                    for pods. The default is 32 in a config, and 110
                                    in a network.
                                  format: int32
                                  maximum: 256
                                  minimum: 1
                                  type: integer
                              required:
                              - ifName
                              type: object
                            maxItems: 16
                            type: array
                            x-kubernetes-list-map-keys:
                            - ifName
                            x-kubernetes-list-type: map
                        type: object
                      dummy:
                        description: dummy configures the manager of dummy links.
                        properties:
                          count:
                            default: 0
                            description: 'count is the number of dummy links to publish:
                              dummy0, dummy1 and so on.'
                            format: int32
                            maximum: 1024
                            minimum: 0
                            type: integer
                          enabled:
                            default: false
                            description: enabled turns the manager on.
                            type: boolean
                        type: object
                      ipoib:
                        description: ipoib configures the manager of IPoIB child interfaces.
                        properties:
                          enabled:
                            default: false
                            description: enabled turns the manager on.
                            type: boolean
                          parents:
                            description: parents lists the parent interfaces.
                            items:
                              description: IPoIBParent is an InfiniBand port on which
                                the agent creates child interfaces.
                              properties:
                                ifName:
                                  description: ifName names the port's own IPoIB interface.
                                    It must not be a child, a VF or a port of a bond.
                                  maxLength: 15
                                  type: string
                                  x-kubernetes-validations:
                                  - message: 'must be an interface name: 1 to 15 printable
                                      ASCII characters without space, ''/'' and '':'',
                                      not ''.'' or ''..'''
                                    rule: self.matches('^[!-.0-9;-~]+$') && self !=
                                      '.' && self != '..'
                                links:
                                  default: 32
                                  description: links is the maximum number of children.
                                  format: int32
                                  maximum: 256
                                  minimum: 1
                                  type: integer
                                mode:
                                  default: datagram
                                  description: mode is the children's transport. Recent
                                    ConnectX cards support only datagram.
                                  enum:
                                  - datagram
                                  - connected
                                  type: string
                                rdma:
                                  description: rdma lets claims use the parent's RDMA
                                    device, which reaches all of the port's partitions.
                                  type: boolean
                              required:
                              - ifName
                              type: object
                            maxItems: 16
                            type: array
                            x-kubernetes-list-map-keys:
                            - ifName
                            x-kubernetes-list-type: map
                        type: object
                      ipvlan:
                        description: ipvlan configures the manager of ipvlan subinterfaces.
                        properties:
                          enabled:
                            default: false
                            description: enabled turns the manager on.
                            type: boolean
                          parents:
                            description: parents lists the parent interfaces.
                            items:
                              description: IPvlanParent is a NIC on which the agent
                                creates ipvlan subinterfaces.
                              properties:
                                ifName:
                                  description: |-
                                    ifName names a physical NIC, bond, bridge or VLAN interface. It may have VFs, but must not be a VF or a port of
                                    a bond or bridge. default is the NIC of the default route. The node's own NIC needs the mode L2, and a pool that
                                    restricts claims and refuses NET_ADMIN.
                                  maxLength: 15
                                  type: string
                                  x-kubernetes-validations:
                                  - message: 'must be an interface name: 1 to 15 printable
                                      ASCII characters without space, ''/'' and '':'',
                                      not ''.'' or ''..'''
                                    rule: self.matches('^[!-.0-9;-~]+$') && self !=
                                      '.' && self != '..'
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
                                  description: rdma lets claims use the parent's RDMA
                                    device. It does not isolate tenants.
                                  type: boolean
                              required:
                              - ifName
                              type: object
                            maxItems: 16
                            type: array
                            x-kubernetes-list-map-keys:
                            - ifName
                            x-kubernetes-list-type: map
                        type: object
                      macvlan:
                        description: macvlan configures the manager of macvlan subinterfaces.
                        properties:
                          enabled:
                            default: false
                            description: enabled turns the manager on.
                            type: boolean
                          ifaces:
                            description: ifaces lists more parent interfaces, in the
                              form of Cilium's own network driver.
                            items:
                              description: MacvlanDeviceConfig is a macvlan parent
                                in the form of Cilium's own network driver.
                              properties:
                                count:
                                  description: count is the maximum number of subinterfaces.
                                    If it is 0 or unset, the parent is not published.
                                  format: int32
                                  maximum: 256
                                  minimum: 0
                                  type: integer
                                mode:
                                  default: bridge
                                  description: mode is as in parents.
                                  enum:
                                  - bridge
                                  - private
                                  - vepa
                                  type: string
                                parentIfName:
                                  description: parentIfName is as ifName in parents.
                                  maxLength: 15
                                  type: string
                                  x-kubernetes-validations:
                                  - message: 'must be an interface name: 1 to 15 printable
                                      ASCII characters without space, ''/'' and '':'',
                                      not ''.'' or ''..'''
                                    rule: self.matches('^[!-.0-9;-~]+$') && self !=
                                      '.' && self != '..'
                              required:
                              - parentIfName
                              type: object
                            maxItems: 16
                            type: array
                            x-kubernetes-list-map-keys:
                            - parentIfName
                            x-kubernetes-list-type: map
                          parents:
                            description: parents lists the parent interfaces.
                            items:
                              description: MacvlanParent is a NIC on which the agent
                                creates macvlan subinterfaces.
                              properties:
                                ifName:
                                  description: |-
                                    ifName names a physical NIC, bond, bridge or VLAN interface. It may have VFs and the node's addresses. It must
                                    not be a VF or a port of a bond or bridge. The name default stands for the NIC of the node's default route.
                                  maxLength: 15
                                  type: string
                                  x-kubernetes-validations:
                                  - message: 'must be an interface name: 1 to 15 printable
                                      ASCII characters without space, ''/'' and '':'',
                                      not ''.'' or ''..'''
                                    rule: self.matches('^[!-.0-9;-~]+$') && self !=
                                      '.' && self != '..'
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
                                  description: rdma lets claims use the parent's RDMA
                                    device. It does not isolate tenants.
                                  type: boolean
                              required:
                              - ifName
                              type: object
                            maxItems: 16
                            type: array
                            x-kubernetes-list-map-keys:
                            - ifName
                            x-kubernetes-list-type: map
                        type: object
                        x-kubernetes-validations:
                        - fieldPath: .ifaces
                          message: an interface cannot be in both parents and ifaces
                          rule: '!has(self.parents) || !has(self.ifaces) || !self.ifaces.exists(i,
                            self.parents.exists(p, p.ifName == i.parentIfName))'
                      netdev:
                        description: netdev configures the manager of physical NICs.
                        properties:
                          enabled:
                            default: false
                            description: enabled turns the manager on.
                            type: boolean
                        type: object
                      sriov:
                        description: sriov configures the manager of SR-IOV virtual
                          functions.
                        properties:
                          enabled:
                            default: false
                            description: enabled turns the manager on.
                            type: boolean
                          guidRange:
                            description: |-
                              guidRange provides the GUIDs of InfiniBand VFs that have none, on the PFs of ifaces and pfSelectors. Each PF
                              reserves 256. Nodes can share a range, but clusters on one fabric cannot.
                            properties:
                              from:
                                description: from is the first GUID, such as 02:00:00:00:00:00:00:00.
                                pattern: ^(0x)?[0-9a-fA-F]{2}([:-]?[0-9a-fA-F]{2}){7}$
                                type: string
                              to:
                                description: to is the last GUID.
                                pattern: ^(0x)?[0-9a-fA-F]{2}([:-]?[0-9a-fA-F]{2}){7}$
                                type: string
                            required:
                            - from
                            - to
                            type: object
                          ifaces:
                            description: ifaces configures PFs by name.
                            items:
                              description: SRIOVDeviceConfig configures one physical
                                function.
                              properties:
                                ifName:
                                  description: ifName is the PF's interface name.
                                  maxLength: 127
                                  type: string
                                  x-kubernetes-validations:
                                  - message: 'must be an interface name or alternative
                                      name: printable ASCII characters without space,
                                      ''/'' and '':'', not ''.'' or ''..'''
                                    rule: self.matches('^[!-.0-9;-~]+$') && self !=
                                      '.' && self != '..'
                                mtu:
                                  description: mtu raises the PF's MTU, and never
                                    lowers it. The change always waits as with waitForDrain.
                                  format: int32
                                  maximum: 65535
                                  minimum: 68
                                  type: integer
                                resize:
                                  description: resize is when to recreate VFs whose
                                    number is not vfCount. The default is Never.
                                  enum:
                                  - Never
                                  - WhenFree
                                  type: string
                                vfCount:
                                  default: 0
                                  description: vfCount is the number of VFs, at most
                                    the PF's sriov_totalvfs. If it is 0 or unset,
                                    the VFs stay as they are.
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
                                message: 'resize: WhenFree needs a vfCount of 1 or
                                  more'
                                rule: '!has(self.resize) || self.resize != ''WhenFree''
                                  || has(self.vfCount) && self.vfCount > 0'
                            maxItems: 64
                            type: array
                            x-kubernetes-list-map-keys:
                            - ifName
                            x-kubernetes-list-type: map
                          pfSelectors:
                            description: pfSelectors configures other PFs by their
                              hardware. The first selector whose lists all match applies.
                            items:
                              description: |-
                                SRIOVPFSelector configures the physical functions that match one value of each list that is set. It skips a PF that
                                is part of the node's own network.
                              properties:
                                deviceIDs:
                                  description: deviceIDs matches the PF's device ID.
                                  items:
                                    maxLength: 6
                                    type: string
                                    x-kubernetes-validations:
                                    - message: must be one PCI identifier of four
                                        hexadecimal digits, for example 8086 or 0x8086
                                      rule: self.matches('(?i)^(0x[0-9a-f]{1,4}|[0-9a-f]{4})$')
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: set
                                drivers:
                                  description: drivers matches the PF's driver.
                                  items:
                                    maxLength: 64
                                    type: string
                                    x-kubernetes-validations:
                                    - message: 'must be the name of a kernel driver:
                                        letters, digits, ''.'', ''_'' and ''-'''
                                      rule: self.matches('^[A-Za-z0-9._-]+$')
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: set
                                ifNames:
                                  description: ifNames narrows the other lists to
                                    PFs with these names. As in ifaces, such a PF
                                    may carry the node's network.
                                  items:
                                    maxLength: 127
                                    type: string
                                    x-kubernetes-validations:
                                    - message: 'must be an interface name or alternative
                                        name: printable ASCII characters without space,
                                        ''/'' and '':'', not ''.'' or ''..'''
                                      rule: self.matches('^[!-.0-9;-~]+$') && self
                                        != '.' && self != '..'
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: set
                                mtu:
                                  description: mtu is as in ifaces.
                                  format: int32
                                  maximum: 65535
                                  minimum: 68
                                  type: integer
                                pciAddrs:
                                  description: pciAddrs matches the PF's address.
                                  items:
                                    maxLength: 20
                                    type: string
                                    x-kubernetes-validations:
                                    - message: must be a PCI address, [domain:]bus:device.function
                                        in hexadecimal, for example 0000:03:00.1 or
                                        03:00.1
                                      rule: self.matches('(?i)^(pci[@/_-])?([0-9a-f]{1,8}[:_-])?[0-9a-f]{1,2}[:_-][01]?[0-9a-f][._-][0-7]$')
                                  maxItems: 256
                                  type: array
                                  x-kubernetes-list-type: set
                                resize:
                                  description: resize is as in ifaces.
                                  enum:
                                  - Never
                                  - WhenFree
                                  type: string
                                vendorIDs:
                                  description: vendorIDs matches the PF's vendor.
                                  items:
                                    maxLength: 6
                                    type: string
                                    x-kubernetes-validations:
                                    - message: must be one PCI identifier of four
                                        hexadecimal digits, for example 8086 or 0x8086
                                      rule: self.matches('(?i)^(0x[0-9a-f]{1,4}|[0-9a-f]{4})$')
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: set
                                vfCount:
                                  description: vfCount is as in ifaces.
                                  format: int32
                                  maximum: 4096
                                  minimum: 0
                                  type: integer
                                waitForDrain:
                                  description: waitForDrain is as in ifaces.
                                  type: boolean
                              type: object
                              x-kubernetes-validations:
                              - message: a selector needs vendorIDs, deviceIDs, drivers
                                  or pciAddrs
                                rule: has(self.vendorIDs) && size(self.vendorIDs)
                                  > 0 || has(self.deviceIDs) && size(self.deviceIDs)
                                  > 0 || has(self.drivers) && size(self.drivers) >
                                  0 || has(self.pciAddrs) && size(self.pciAddrs) >
                                  0
                              - fieldPath: .resize
                                message: 'resize: WhenFree needs a vfCount of 1 or
                                  more'
                                rule: '!has(self.resize) || self.resize != ''WhenFree''
                                  || has(self.vfCount) && self.vfCount > 0'
                            maxItems: 16
                            type: array
                            x-kubernetes-list-type: atomic
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: an interface cannot be both a macvlan parent and an
                        ipvlan parent
                      rule: '!has(self.macvlan) || !has(self.macvlan.parents) || !has(self.ipvlan)
                        || !has(self.ipvlan.parents) || !self.macvlan.parents.exists(m,
                        self.ipvlan.parents.exists(i, i.ifName == m.ifName))'
                    - message: an interface cannot be both a macvlan parent and an
                        ipvlan parent
                      rule: '!has(self.macvlan) || !has(self.macvlan.ifaces) || !has(self.ipvlan)
                        || !has(self.ipvlan.parents) || !self.macvlan.ifaces.exists(m,
                        self.ipvlan.parents.exists(i, i.ifName == m.parentIfName))'
                  draRegistrationMaxAttempts:
                    default: 10
                    description: |-
                      draRegistrationMaxAttempts is the number of attempts before registration is reported as failed. The agent then
                      retries less often.
                    format: int32
                    maximum: 100000
                    minimum: 1
                    type: integer
                  draRegistrationRetryInterval:
                    default: 1
                    description: draRegistrationRetryInterval is the delay between
                      attempts to register with kubelet, in seconds.
                    format: int32
                    maximum: 3600
                    minimum: 1
                    type: integer
                  draRegistrationTimeout:
                    default: 5
                    description: draRegistrationTimeout is the timeout of one attempt,
                      in seconds.
                    format: int32
                    maximum: 3600
                    minimum: 1
                    type: integer
                  driverName:
                    default: networkdriver.cilium.io
                    description: driverName is the DRA driver name. Changing it or
                      a draRegistration field requires an agent restart.
                    maxLength: 63
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: 'must be a DNS subdomain: lower case letters, digits,
                        ''-'' and ''.'', each part beginning and ending with a letter
                        or digit'
                      rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                  pools:
                    description: |-
                      pools group the published devices. A device that matches no pool is not published. If several pools match, the
                      first in name order wins.
                    items:
                      description: CiliumNetworkDriverDevicePoolConfig describes one
                        pool of devices.
                      properties:
                        allowSharedRDMA:
                          description: |-
                            allowSharedRDMA allows claims for the RDMA devices of the pool's VFs and physical NICs while the kernel is in its
                            default RDMA mode, shared, in which it does not keep a pod from opening another pod's device.
                          type: boolean
                        allowVFIO:
                          description: |-
                            allowVFIO allows the driver vfio-pci for the pool's physical NICs. If filter.drivers names vfio-pci, the pool also
                            publishes NICs that are already bound to it. VFs do not need this field.
                          type: boolean
                        attributes:
                          additionalProperties:
                            description: PoolAttribute is the value of an attribute
                              of a pool's devices.
                            maxLength: 64
                            type: string
                          description: |-
                            attributes are custom string attributes of the pool's devices, such as rail or example.com/rail, for selectors
                            and matchAttribute. A name without a domain is in the driver's domain.
                          maxProperties: 8
                          type: object
                          x-kubernetes-validations:
                          - message: an attribute's name must be an identifier of
                              at most 32 letters, digits and '_' that does not begin
                              with a digit, with or without a DNS subdomain of at
                              most 63 characters and '/' before it
                            rule: self.all(k, k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z_][A-Za-z0-9_]{0,31}$')
                              && k.indexOf('/') <= 63)
                          - message: the driver's own attributes (pool, deviceManager,
                              ifName, kernelIfName, mtu, mac, pfName, vfID, vendor,
                              deviceID, driver, linkSpeed, iommuGroup, rdma, rdmaDevice,
                              virtual, vlan, podMTU) and those of kubernetes.io, k8s.io
                              and cni.cncf.io are reserved
                            rule: self.all(k, !k.matches('^(pool|deviceManager|ifName|kernelIfName|mtu|mac|pfName|vfID|vendor|deviceID|driver|linkSpeed|iommuGroup|rdma|rdmaDevice|virtual|vlan|podMTU|(.*[.])?(kubernetes[.]io|k8s[.]io|cni[.]cncf[.]io)/.*)$'))
                        claims:
                          default: Any
                          description: |-
                            claims limits the parameters that a claim may set. Any allows all. NetworkOnly allows networks, their addresses,
                            podIfName and mac. None allows none. DeviceClass parameters are not limited. In every pool, a network decides who
                            gets its VLAN and who may choose a MAC address on it.
                          enum:
                          - Any
                          - NetworkOnly
                          - None
                          type: string
                        faultEffect:
                          default: NoSchedule
                          description: |-
                            faultEffect is the taint effect for unhealthy devices. NoSchedule blocks new pods. NoExecute also evicts pods if
                            the link is down or missing; a duplicate address, reduced speed or attach failure still gives NoSchedule.
                          enum:
                          - NoSchedule
                          - NoExecute
                          type: string
                        filter:
                          description: |-
                            filter selects the pool's devices. An unset filter selects none, and an empty one selects all. Fields are ANDed;
                            the values of a field are ORed.
                          properties:
                            deviceIDs:
                              description: deviceIDs matches the PCI device ID of
                                a VF or NIC. A VF's ID differs from its PF's.
                              items:
                                maxLength: 6
                                type: string
                                x-kubernetes-validations:
                                - message: must be one PCI identifier of four hexadecimal
                                    digits, for example 8086 or 0x8086
                                  rule: self.matches('(?i)^(0x[0-9a-f]{1,4}|[0-9a-f]{4})$')
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: set
                            deviceManagers:
                              description: 'deviceManagers matches the device''s manager:
                                sr-iov for VFs, netdev for physical NICs.'
                              items:
                                enum:
                                - sr-iov
                                - dummy
                                - netdev
                                - macvlan
                                - ipvlan
                                - bridge
                                - ipoib
                                type: string
                              maxItems: 8
                              type: array
                              x-kubernetes-list-type: set
                            drivers:
                              description: drivers matches the kernel driver of a
                                VF or NIC, such as igbvf or vfio-pci.
                              items:
                                maxLength: 64
                                type: string
                                x-kubernetes-validations:
                                - message: 'must be the name of a kernel driver: letters,
                                    digits, ''.'', ''_'' and ''-'''
                                  rule: self.matches('^[A-Za-z0-9._-]+$')
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: set
                            ifNames:
                              description: |-
                                ifNames matches the interface name on the host, or the last known one for a VF in a pod. Subinterfaces never
                                match.
                              items:
                                maxLength: 127
                                type: string
                                x-kubernetes-validations:
                                - message: 'must be an interface name or alternative
                                    name: printable ASCII characters without space,
                                    ''/'' and '':'', not ''.'' or ''..'''
                                  rule: self.matches('^[!-.0-9;-~]+$') && self !=
                                    '.' && self != '..'
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: set
                            parentIfNames:
                              description: |-
                                parentIfNames matches the parent of a subinterface, or a bridge. VFs ignore this field. Dummy links and physical
                                NICs never match. A parent with the name default matches only that name.
                              items:
                                maxLength: 127
                                type: string
                                x-kubernetes-validations:
                                - message: 'must be an interface name or alternative
                                    name: printable ASCII characters without space,
                                    ''/'' and '':'', not ''.'' or ''..'''
                                  rule: self.matches('^[!-.0-9;-~]+$') && self !=
                                    '.' && self != '..'
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: set
                            pciAddrs:
                              description: |-
                                pciAddrs matches the PCI address of a VF or NIC. Other devices never match this field, vendorIDs, deviceIDs or
                                drivers.
                              items:
                                maxLength: 20
                                type: string
                                x-kubernetes-validations:
                                - message: must be a PCI address, [domain:]bus:device.function
                                    in hexadecimal, for example 0000:03:00.1 or 03:00.1
                                  rule: self.matches('(?i)^(pci[@/_-])?([0-9a-f]{1,8}[:_-])?[0-9a-f]{1,2}[:_-][01]?[0-9a-f][._-][0-7]$')
                              maxItems: 256
                              type: array
                              x-kubernetes-list-type: set
                            pfDeviceIDs:
                              description: pfDeviceIDs matches the PCI device ID of
                                a VF's PF.
                              items:
                                maxLength: 6
                                type: string
                                x-kubernetes-validations:
                                - message: must be one PCI identifier of four hexadecimal
                                    digits, for example 8086 or 0x8086
                                  rule: self.matches('(?i)^(0x[0-9a-f]{1,4}|[0-9a-f]{4})$')
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: set
                            pfNames:
                              description: |-
                                pfNames matches the name of a VF's PF, and optionally the VF's index: ens1f0#0,2-7. Physical NICs and
                                subinterfaces never match. Dummy links ignore this field; exclude them with deviceManagers.
                              items:
                                maxLength: 255
                                type: string
                                x-kubernetes-validations:
                                - message: 'must be an interface name or alternative
                                    name: printable ASCII characters without space,
                                    ''/'' and '':'', not ''.'' or ''..'''
                                  rule: self.matches('^[!-.0-9;-~]+$') && self !=
                                    '.' && self != '..'
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: set
                            pfPciAddrs:
                              description: pfPciAddrs matches the PCI address of a
                                VF's PF, with optional VF indexes as in pfNames.
                              items:
                                maxLength: 127
                                type: string
                                x-kubernetes-validations:
                                - message: must be a PCI address with an optional
                                    list of VFs, for example 0000:03:00.0 or 03:00.0#0,2-7
                                  rule: self.matches('(?i)^(pci[@/_-])?([0-9a-f]{1,8}[:_-])?[0-9a-f]{1,2}[:_-][01]?[0-9a-f][._-][0-7](#[0-9]+(-[0-9]+)?(,[0-9]+(-[0-9]+)?)*)?$')
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: set
                            policyRouted:
                              description: |-
                                policyRouted also admits VFs and physical NICs that have a default route in a table other than main and default.
                                Otherwise they count as the node's own network.
                              type: boolean
                            vendorIDs:
                              description: vendorIDs matches the PCI vendor of a VF
                                or NIC.
                              items:
                                maxLength: 6
                                type: string
                                x-kubernetes-validations:
                                - message: must be one PCI identifier of four hexadecimal
                                    digits, for example 8086 or 0x8086
                                  rule: self.matches('(?i)^(0x[0-9a-f]{1,4}|[0-9a-f]{4})$')
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: set
                          type: object
                        mode:
                          default: Attach
                          description: |-
                            mode selects who moves devices into pods: the driver (Attach), or a CNI plugin called by Multus (AllocateOnly).
                            AllocateOnly claims must come from a ResourceClaimTemplate and have no parameters. A change affects only claims
                            prepared later.
                          enum:
                          - Attach
                          - AllocateOnly
                          type: string
                        name:
                          description: name is published as the device attribute "pool".
                            ResourceSlices use <node>/<pool>.
                          maxLength: 63
                          type: string
                          x-kubernetes-validations:
                          - message: 'must be a DNS subdomain: lower case letters,
                              digits, ''-'' and ''.'', each part beginning and ending
                              with a letter or digit'
                            rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                        podCapabilities:
                          description: |-
                            podCapabilities limits the capabilities of pods that use the pool. NetAdmin allows NET_ADMIN and NET_RAW, NetRaw
                            allows NET_RAW (which the driver assumes unless a container drops it), and None allows neither. The default is
                            NetAdmin, except where the driver cannot confine such a pod: NetRaw for AllocateOnly, subinterfaces and bridge
                            ports, and None for subinterfaces and bridge ports unless claims is Any.
                          enum:
                          - None
                          - NetRaw
                          - NetAdmin
                          type: string
                        publish:
                          description: |-
                            publish selects what the scheduler sees of the pool's VFs: one device for each VF (VFs, the default), or one
                            device for each PF, whose capacity is its VFs (PFs). With PFs, the agent chooses the VF, and one request takes at
                            most one VF of each PF. Use PFs for pods with several networks, for which the scheduler would otherwise try every
                            combination of VFs. Running pods keep their VFs after a change.
                          enum:
                          - VFs
                          - PFs
                          type: string
                        unmanaged:
                          description: |-
                            unmanaged keeps NetworkManager and systemd-networkd off the pool's VFs, so that the node gets no address or route
                            from them. If it is unset, that holds only while a claim has a VF. It does not apply to a VF of the node's own
                            network, or in the mode AllocateOnly.
                          type: boolean
                      required:
                      - name
                      type: object
                      x-kubernetes-validations:
                      - fieldPath: .publish
                        message: must not be PFs in the mode AllocateOnly, because
                          Multus finds the VF in the ResourceSlice
                        rule: '!has(self.publish) || self.publish != ''PFs'' || self.mode
                          != ''AllocateOnly'''
                    maxItems: 32
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                    x-kubernetes-validations:
                    - message: the ifNames of all pools together may have at most
                        512 values
                      rule: 'self.map(p, has(p.filter) && has(p.filter.ifNames) ?
                        size(p.filter.ifNames) : 0).sum() <= 512'
                    - message: an ifNames value names one device and may be in the
                        filter of one pool only
                      rule: 'self.map(p, has(p.filter) && has(p.filter.ifNames) ?
                        size(p.filter.ifNames) : 0).sum() > 512 || self.all(i, p,
                        self.all(j, q, j <= i || !has(p.filter) || !has(p.filter.ifNames)
                        || !has(q.filter) || !has(q.filter.ifNames) || !sets.intersects(p.filter.ifNames,
                        q.filter.ifNames)))'
                type: object
                x-kubernetes-validations:
                - fieldPath: .pools
                  message: an attribute name must not be prefixed with the driver's
                    name
                  rule: '!has(self.pools) || self.pools.all(p, !has(p.attributes)
                    || p.attributes.all(k, !k.startsWith(self.driverName + ''/'')))'
            required:
            - spec
            type: object
          status:
            default:
              observedGeneration: -1
            description: status is written by the operator. Its default tells GitOps
              tools to wait for that.
            properties:
              conditions:
                description: |-
                  conditions are Ready, Serving and cilium.io/ConflictingClusterConfiguration. Where they apply, there are also
                  Reconciling and Stalled.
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
              configuredNodes:
                description: configuredNodes is the number of nodes whose node config
                  is up to date. It is 0 during a conflict.
                format: int32
                minimum: 0
                type: integer
              frozenNodes:
                description: |-
                  frozenNodes is the number of its node configs that are no longer updated, because this config is conflicting or
                  invalid or the CiliumNode is missing.
                format: int32
                minimum: 0
                type: integer
              lastValidSelector:
                description: |-
                  lastValidSelector is the last valid node selector, in kubectl syntax; empty means all nodes. While the config is
                  invalid, matching nodes keep their node configs.
                type: string
              matchedNodes:
                description: matchedNodes is the number of nodes that the selector
                  matches.
                format: int32
                minimum: 0
                type: integer
              observedGeneration:
                description: observedGeneration is the generation that this status
                  describes.
                format: int64
                type: integer
              servingNodes:
                description: servingNodes is the number of nodes whose agent has applied
                  all of the config and publishes devices.
                format: int32
                minimum: 0
                type: integer
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
