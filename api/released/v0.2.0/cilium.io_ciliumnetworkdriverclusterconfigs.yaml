---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.22.0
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
    - description: Whether all nodes it governs are configured
      jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - description: Why it is ready, or why not
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - description: Whether an older cluster config occupies one of its nodes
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
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v2alpha1
    schema:
      openAPIV3Schema:
        description: |-
          CiliumNetworkDriverClusterConfig configures the network driver of all nodes
          that its selector matches: the operator makes a
          CiliumNetworkDriverNodeConfig for each of them.

          A node is governed by one cluster config only. Where several match, the one
          that was created first wins, then the one whose name comes first; every
          other one that matches the node is in conflict and configures no node. What
          it made before stays as it is where no other one governs the node.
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
            description: spec is what the nodes shall offer.
            properties:
              nodeSelector:
                description: |-
                  nodeSelector selects nodes by the labels of their CiliumNode objects.
                  Left out or empty it matches every node.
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
                          description: |-
                            operator relates key and values: In and NotIn (the label has one of the
                            values or none of them; an object without the label matches NotIn), Exists
                            and DoesNotExist.
                          enum:
                          - In
                          - NotIn
                          - Exists
                          - DoesNotExist
                          type: string
                        values:
                          description: values are for In and NotIn, which need at
                            least one.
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
                description: spec becomes the spec of the node configs, as it is.
                properties:
                  deviceManagerConfigs:
                    description: |-
                      deviceManagerConfigs turns device managers on and configures them. One
                      that is not mentioned is off.
                    properties:
                      dummy:
                        description: dummy configures the manager of dummy links.
                        properties:
                          count:
                            default: 0
                            description: 'count is the number of dummy links to offer:
                              dummy0, dummy1 and so on.'
                            format: int32
                            maximum: 1024
                            minimum: 0
                            type: integer
                          enabled:
                            description: enabled turns the manager on.
                            type: boolean
                        required:
                        - enabled
                        type: object
                      ipvlan:
                        description: ipvlan configures the manager of ipvlan links.
                        properties:
                          enabled:
                            description: enabled turns the manager on.
                            type: boolean
                          parents:
                            description: parents are the NICs that pods share.
                            items:
                              description: IPvlanParent is a NIC of the node that
                                pods have ipvlan links on.
                              properties:
                                ifName:
                                  description: |-
                                    ifName is the kernel's interface name of the NIC: a physical one, which may
                                    have VFs, a bond or a bridge, in no VLAN. It may not carry a default route
                                    of the node, nor be a port of a bond or bridge, or a VF.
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
                                  description: links is how many links the NIC may
                                    have at once.
                                  format: int32
                                  maximum: 256
                                  minimum: 1
                                  type: integer
                                mode:
                                  default: L2
                                  description: |-
                                    mode is L2 for links that are on the NIC's network, or L3 for links that the
                                    node routes to, without broadcast and multicast. All links on a NIC have the
                                    same. None of them reaches the host by the NIC.
                                  enum:
                                  - L2
                                  - L3
                                  type: string
                              required:
                              - ifName
                              type: object
                            maxItems: 16
                            type: array
                            x-kubernetes-list-map-keys:
                            - ifName
                            x-kubernetes-list-type: map
                        required:
                        - enabled
                        type: object
                      macvlan:
                        description: macvlan configures the manager of macvlan links.
                        properties:
                          enabled:
                            description: enabled turns the manager on.
                            type: boolean
                          parents:
                            description: parents are the NICs that pods share.
                            items:
                              description: MacvlanParent is a NIC of the node that
                                pods have macvlan links on.
                              properties:
                                ifName:
                                  description: |-
                                    ifName is the kernel's interface name of the NIC: a physical one, which may
                                    have VFs, a bond or a bridge, in no VLAN. It may have the node's own
                                    addresses, and may not be a port of a bond or bridge, or a VF.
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
                                  description: links is how many links the NIC may
                                    have at once.
                                  format: int32
                                  maximum: 256
                                  minimum: 1
                                  type: integer
                                mode:
                                  default: bridge
                                  description: |-
                                    mode is how the links on the NIC reach each other: with bridge directly,
                                    with vepa by the switch, if that sends frames back where they came from,
                                    with private not at all. None of them reaches the host by the NIC.
                                  enum:
                                  - bridge
                                  - private
                                  - vepa
                                  type: string
                              required:
                              - ifName
                              type: object
                            maxItems: 16
                            type: array
                            x-kubernetes-list-map-keys:
                            - ifName
                            x-kubernetes-list-type: map
                        required:
                        - enabled
                        type: object
                      netdev:
                        description: netdev configures the manager of whole NICs.
                        properties:
                          enabled:
                            description: enabled turns the manager on.
                            type: boolean
                        required:
                        - enabled
                        type: object
                      sriov:
                        description: sriov configures the manager of SR-IOV virtual
                          functions.
                        properties:
                          enabled:
                            description: enabled turns the manager on.
                            type: boolean
                          ifaces:
                            description: ifaces are the PFs on which VFs are to be
                              made.
                            items:
                              description: SRIOVDeviceConfig configures one physical
                                function.
                              properties:
                                ifName:
                                  description: ifName is the kernel's interface name
                                    of the PF.
                                  maxLength: 15
                                  type: string
                                  x-kubernetes-validations:
                                  - message: 'must be an interface name: 1 to 15 printable
                                      ASCII characters without space, ''/'' and '':'',
                                      not ''.'' or ''..'''
                                    rule: self.matches('^[!-.0-9;-~]+$') && self !=
                                      '.' && self != '..'
                                vfCount:
                                  description: |-
                                    vfCount is the number of VFs the PF shall have. It is written when the
                                    PF has none: VFs that are already there are left as they are, whatever
                                    their number. 0 makes none. The PF's own limit, sriov_totalvfs, counts
                                    too.
                                  format: int32
                                  maximum: 4096
                                  minimum: 0
                                  type: integer
                              required:
                              - ifName
                              - vfCount
                              type: object
                            maxItems: 64
                            type: array
                            x-kubernetes-list-map-keys:
                            - ifName
                            x-kubernetes-list-type: map
                        required:
                        - enabled
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: an interface is the parent of macvlan links or of ipvlan
                        links, not of both
                      rule: '!has(self.macvlan) || !has(self.macvlan.parents) || !has(self.ipvlan)
                        || !has(self.ipvlan.parents) || !self.macvlan.parents.exists(m,
                        self.ipvlan.parents.exists(i, i.ifName == m.ifName))'
                  draRegistrationMaxAttempts:
                    default: 10
                    description: |-
                      draRegistrationMaxAttempts is the number of attempts after which the
                      registration counts as failed; it is then tried again, less often.
                    format: int32
                    maximum: 100000
                    minimum: 1
                    type: integer
                  draRegistrationRetryInterval:
                    default: 1
                    description: |-
                      draRegistrationRetryInterval is the time between two attempts to
                      register with kubelet, in seconds.
                    format: int32
                    maximum: 3600
                    minimum: 1
                    type: integer
                  draRegistrationTimeout:
                    default: 5
                    description: draRegistrationTimeout is how long one attempt may
                      take, in seconds.
                    format: int32
                    maximum: 3600
                    minimum: 1
                    type: integer
                  driverName:
                    default: networkdriver.cilium.io
                    description: |-
                      driverName is the name under which the driver registers with kubelet and
                      publishes ResourceSlices. A change takes effect when the agent is
                      restarted, and so does one of a draRegistration field.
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
                      pools are the groups in which devices are offered. A device that no pool
                      matches is not offered. One that several match goes to the first of them
                      in the order of their names.
                    items:
                      description: CiliumNetworkDriverDevicePoolConfig describes one
                        pool of devices.
                      properties:
                        attributes:
                          additionalProperties:
                            description: PoolAttribute is the value of an attribute
                              of a pool's devices.
                            maxLength: 64
                            type: string
                          description: |-
                            attributes are the administrator's own, which the pool's devices carry in
                            ResourceSlices as strings, such as a rack, a rail or a plane, for the
                            selectors of classes and for matchAttribute. A name is an identifier, with
                            a domain before it or without, for example rail or example.com/rail; one
                            without is of the driver's domain. Names that the driver, Kubernetes or
                            Multus give meaning to are refused.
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
                              and cni.cncf.io are not the administrator's
                            rule: self.all(k, !k.matches('^(pool|deviceManager|ifName|kernelIfName|mtu|mac|pfName|vfID|vendor|deviceID|driver|linkSpeed|iommuGroup|rdma|rdmaDevice|virtual|vlan|podMTU|(.*[.])?(kubernetes[.]io|k8s[.]io|cni[.]cncf[.]io)/.*)$'))
                        claims:
                          default: Any
                          description: |-
                            claims is what claims may ask of the pool's devices by parameters of
                            their own. Any lets them ask for any VLAN, address, route, network or driver;
                            NetworkOnly for networks, whose namespaceSelector decides, for addresses
                            of these, and for podIfName; None for nothing. Parameters in a DeviceClass are the administrator's, and not
                            limited by this.
                          enum:
                          - Any
                          - NetworkOnly
                          - None
                          type: string
                        faultEffect:
                          default: NoSchedule
                          description: |-
                            faultEffect is the effect of the taints that devices get while they have a
                            fault, such as a PF without a carrier. NoSchedule keeps new pods away.
                            NoExecute also ends the pods that have the device, where its link is gone
                            or dead; a device whose address another one has, that is slower than it
                            was, or that fails to be attached gets NoSchedule all the same.
                          enum:
                          - NoSchedule
                          - NoExecute
                          type: string
                        filter:
                          description: |-
                            filter selects the pool's devices. Without a filter the pool has none;
                            an empty filter selects every device. The fields of a filter are ANDed,
                            the values of one field are ORed.
                          properties:
                            deviceIDs:
                              description: |-
                                deviceIDs matches the PCI device identifier of a VF, which is not its
                                PF's, or of a NIC.
                              items:
                                maxLength: 6
                                type: string
                                x-kubernetes-validations:
                                - message: 'must be a PCI identifier: 0x and four
                                    lower case hexadecimal digits, for example 0x8086'
                                  rule: self.matches('^0x[0-9a-f]{4}$')
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: set
                            deviceManagers:
                              description: |-
                                deviceManagers matches the manager of the device: sr-iov for VFs, dummy
                                for dummy links, netdev for whole NICs, macvlan and ipvlan for NICs that
                                pods share by such links.
                              items:
                                enum:
                                - sr-iov
                                - dummy
                                - netdev
                                - macvlan
                                - ipvlan
                                type: string
                              maxItems: 8
                              type: array
                              x-kubernetes-list-type: set
                            drivers:
                              description: |-
                                drivers matches the kernel driver that a VF or NIC is bound to, for example
                                igbvf, vfio-pci or virtio_net.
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
                                ifNames matches the interface name of the device on the host; of a VF the
                                last known one while it is in a pod. Macvlan and ipvlan links have none and
                                do not match. A value may be in one pool only, and all pools together may
                                have 512.
                              items:
                                maxLength: 15
                                type: string
                                x-kubernetes-validations:
                                - message: 'must be an interface name: 1 to 15 printable
                                    ASCII characters without space, ''/'' and '':'',
                                    not ''.'' or ''..'''
                                  rule: self.matches('^[!-.0-9;-~]+$') && self !=
                                    '.' && self != '..'
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: set
                            parentIfNames:
                              description: |-
                                parentIfNames matches the interface name of a device's parent link, which
                                macvlan and ipvlan links have. VFs are not asked, dummy links and whole NICs
                                have no parent and do not match.
                              items:
                                maxLength: 15
                                type: string
                                x-kubernetes-validations:
                                - message: 'must be an interface name: 1 to 15 printable
                                    ASCII characters without space, ''/'' and '':'',
                                    not ''.'' or ''..'''
                                  rule: self.matches('^[!-.0-9;-~]+$') && self !=
                                    '.' && self != '..'
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: set
                            pciAddrs:
                              description: |-
                                pciAddrs matches the PCI address of a VF or NIC. Dummy, macvlan and ipvlan
                                links have none and do not match, here and in the fields below.
                              items:
                                maxLength: 16
                                type: string
                                x-kubernetes-validations:
                                - message: must be a PCI address as the kernel writes
                                    it, domain:bus:device.function in lower case hexadecimal,
                                    for example 0000:03:00.1
                                  rule: self.matches('^[0-9a-f]{4,8}:[0-9a-f]{2}:[01][0-9a-f][.][0-7]$')
                              maxItems: 256
                              type: array
                              x-kubernetes-list-type: set
                            pfNames:
                              description: |-
                                pfNames matches the interface name of a VF's physical function. Whole NICs,
                                macvlan and ipvlan links do not match. Dummy links are not asked: to keep them
                                out, say deviceManagers too.
                              items:
                                maxLength: 15
                                type: string
                                x-kubernetes-validations:
                                - message: 'must be an interface name: 1 to 15 printable
                                    ASCII characters without space, ''/'' and '':'',
                                    not ''.'' or ''..'''
                                  rule: self.matches('^[!-.0-9;-~]+$') && self !=
                                    '.' && self != '..'
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: set
                            policyRouted:
                              description: |-
                                policyRouted has the filter match VFs and whole NICs too that carry a
                                default route in a table other than main and default, as nodes have it
                                that route by policy. For other filters such a NIC is part of the node's
                                own network.
                              type: boolean
                            vendorIDs:
                              description: vendorIDs matches the PCI vendor of a VF
                                or NIC.
                              items:
                                maxLength: 6
                                type: string
                                x-kubernetes-validations:
                                - message: 'must be a PCI identifier: 0x and four
                                    lower case hexadecimal digits, for example 0x8086'
                                  rule: self.matches('^0x[0-9a-f]{4}$')
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: set
                          type: object
                        mode:
                          default: Attach
                          description: |-
                            mode is who brings the pool's devices into pods. With Attach the driver
                            does. With AllocateOnly it allots them and leaves them as they are: a CNI
                            plugin takes them, which Multus calls with the device of the pod's claim.
                            Such claims are made from a ResourceClaimTemplate and have no parameters.
                            A change counts for claims that are prepared afterwards.
                          enum:
                          - Attach
                          - AllocateOnly
                          type: string
                        name:
                          description: |-
                            name is the pool's name, which devices carry as their attribute "pool".
                            ResourceSlices have <node>/<pool>, of at most 253 characters.
                          maxLength: 63
                          type: string
                          x-kubernetes-validations:
                          - message: 'must be a DNS subdomain: lower case letters,
                              digits, ''-'' and ''.'', each part beginning and ending
                              with a letter or digit'
                            rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                        podCapabilities:
                          description: |-
                            podCapabilities is the most that containers of a pod may have that gets
                            a device of the pool: NetAdmin allows NET_ADMIN and NET_RAW; NetRaw the
                            latter, which a container has unless it drops it; None neither. Left out
                            it is NetAdmin, but for devices on which the driver cannot contain such
                            a pod: NetRaw in the mode AllocateOnly and on NICs that pods share, and
                            on these None unless claims is Any.
                          enum:
                          - None
                          - NetRaw
                          - NetAdmin
                          type: string
                      required:
                      - name
                      type: object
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
                  message: an attribute of the driver's domain is named without it
                  rule: '!has(self.pools) || self.pools.all(p, !has(p.attributes)
                    || p.attributes.all(k, !k.startsWith(self.driverName + ''/'')))'
            required:
            - spec
            type: object
          status:
            description: status is written by the operator.
            properties:
              conditions:
                description: |-
                  conditions are the cluster config's conditions: Ready and
                  cilium.io/ConflictingClusterConfiguration.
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
                description: |-
                  configuredNodes is the number of nodes whose node config is as this
                  cluster config wants it: in the end all that it matches, or none when it
                  is in conflict.
                format: int32
                minimum: 0
                type: integer
              frozenNodes:
                description: |-
                  frozenNodes is the number of nodes whose node config was made from this
                  cluster config and stays as it is, as this one is in conflict or invalid,
                  or as the node's CiliumNode is missing.
                format: int32
                minimum: 0
                type: integer
              lastValidSelector:
                description: |-
                  lastValidSelector is the last node selector that was valid, as kubectl
                  writes selectors; empty for all nodes. While the cluster config is
                  invalid, node configs of the nodes that it matches stay.
                type: string
              matchedNodes:
                description: matchedNodes is the number of nodes that the selector
                  matches.
                format: int32
                minimum: 0
                type: integer
              observedGeneration:
                description: |-
                  observedGeneration is the generation of the object of which the status
                  speaks.
                format: int64
                type: integer
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
