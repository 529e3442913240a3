---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.22.0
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
    - description: VLAN of the network, 0 for none
      jsonPath: .spec.vlan
      name: VLAN
      type: integer
    - description: MTU of its interfaces, empty for that of the device
      jsonPath: .spec.mtu
      name: MTU
      type: integer
    - description: Addresses that devices have
      jsonPath: .status.usedAddresses
      name: Used
      type: integer
    - description: Addresses that are left, of each family
      jsonPath: .status.free
      name: Free
      type: string
    - description: Addresses that are kept for pods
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
    - description: Pools whose devices are on its wire, empty for all
      jsonPath: .spec.pools
      name: Pools
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v2alpha1
    schema:
      openAPIV3Schema:
        description: |-
          CiliumNetworkDriverNetwork is a network that claims join by its name. It says
          what a device's link is on that network, and whose claims may join.

          What a claim is given is what the network says when the claim is prepared: a
          change counts for claims that are prepared after it, and pods keep theirs
          when the network is deleted.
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
            description: spec is what the network is.
            properties:
              addressReuse:
                description: |-
                  addressReuse says what becomes of an address when its device is free.
                  Left out, others can have it.
                properties:
                  maxPerNamespace:
                    description: |-
                      maxPerNamespace is how many released addresses are kept for one
                      namespace, of both families together; those released first go first. No
                      quota counts them, so that a network that tenants share needs it. 0 is any
                      number.
                    format: int32
                    minimum: 0
                    type: integer
                  mode:
                    description: |-
                      mode is None, where others can have the address, or PodName: it is kept
                      for the pod of the same namespace and name, such as a StatefulSet's, which
                      gets it again for the same device of its claim, on any node that its subnet
                      is for. While the former pod's node has not released it the pod waits, and
                      gets no other one.
                    enum:
                    - None
                    - PodName
                    type: string
                  retain:
                    default: 24h
                    description: |-
                      retain is how long an address is kept after it was released: 1s to 8760h,
                      a year. Until then nobody else can have it.
                    maxLength: 32
                    pattern: ^([0-9]+([.][0-9]+)?(h|m|s|ms))+$
                    type: string
                    x-kubernetes-validations:
                    - message: must be 1s to 8760h
                      rule: '!self.matches(''^([0-9]{1,6}([.][0-9]{1,6})?(h|m|s|ms))+$'')
                        || duration(self) >= duration(''1s'') && duration(self) <=
                        duration(''8760h'')'
                required:
                - mode
                type: object
              interface:
                description: |-
                  interface are settings of the interface in the pod. What is left out
                  stays as it is in the pod, but for acceptRA, which is 0 then.
                properties:
                  acceptRA:
                    description: |-
                      acceptRA is accept_ra: whether router advertisements are taken, 0 for no,
                      1 for where the interface does not forward, 2 for always. Left out it is
                      0, since whoever sends one on the network could become the pod's default
                      router.
                    format: int32
                    maximum: 2
                    minimum: 0
                    type: integer
                  arpAnnounce:
                    description: 'arpAnnounce is arp_announce: which address is the
                      sender of ARP requests.'
                    format: int32
                    maximum: 2
                    minimum: 0
                    type: integer
                  arpIgnore:
                    description: 'arpIgnore is arp_ignore: which ARP requests are
                      answered.'
                    format: int32
                    maximum: 8
                    minimum: 0
                    type: integer
                  forwarding:
                    description: |-
                      forwarding is forwarding of both families: whether what comes in by this
                      interface for others is passed on.
                    type: boolean
                  rpFilter:
                    description: |-
                      rpFilter is rp_filter: whether packets are dropped whose sender is not
                      reached by this interface, 0 for no, 1 for strict and 2 for loose.
                    format: int32
                    maximum: 2
                    minimum: 0
                    type: integer
                type: object
              mtu:
                description: |-
                  mtu is the MTU of the interface in the pod, in bytes. Left out, it is
                  that of the device. A VF's may not be larger than its PF's.
                format: int32
                maximum: 65535
                minimum: 68
                type: integer
              namespaceSelector:
                description: |-
                  namespaceSelector selects the namespaces whose claims may join the
                  network, by the labels of the namespaces. An empty one selects all of
                  them. Whoever may label a namespace decides about this.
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
              policyRouting:
                description: |-
                  policyRouting gives each device a routing table of its own, with the
                  routes to its subnets and routes, for what is sent from its addresses. So
                  two devices of a pod in one subnet answer on the wire they were asked on.
                  An empty object turns it on.
                properties:
                  derive:
                    description: |-
                      derive adds a route for each IPv4 address, derived from the address as
                      the CNI plugin amd-host-device does it. In a network without subnets these
                      are the addresses that NICs keep (the parameter keepAddresses), which
                      claims have to ask for.
                    properties:
                      nexthopNetAddrOffset:
                        description: |-
                          nexthopNetAddrOffset is the number of the next hop in the address's
                          subnet: 1 is the first host. It is given out to no device. It does not
                          count in a /31, whose other address is the next hop.
                        format: int64
                        maximum: 4294967295
                        minimum: 0
                        type: integer
                      routeDstPrefixLen:
                        description: |-
                          routeDstPrefixLen is the prefix length of the destination, which is the
                          address cut to it; 0 is the default route.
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
                  pools are the pools whose devices are on the network's wire: a claim that
                  is allotted a device of another one is refused. Without it every pool's
                  devices are.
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
              routes:
                description: |-
                  routes are set in the pod, beside those to the subnets. One that the pod
                  has already is refused; those of its other interfaces are not touched.
                items:
                  description: NetworkRoute is a route in the pod.
                  properties:
                    metric:
                      default: 0
                      description: |-
                        metric is the route's priority: of two to one destination the lower one
                        is used. 0 is the kernel's default of the family.
                      format: int32
                      maximum: 2147483647
                      minimum: 0
                      type: integer
                    to:
                      description: to is the destination, 0.0.0.0/0 or ::/0 for a
                        default route.
                      maxLength: 43
                      type: string
                      x-kubernetes-validations:
                      - message: 'must be a subnet with no bit set beyond the prefix
                          length, in canonical form: for example 192.0.2.0/24 or 2001:db8::/64'
                        rule: isCIDR(self) && string(cidr(self).masked()) == self
                    via:
                      description: |-
                        via is the next hop, which must be in one of the subnets, and is given
                        out to no device. Left out it is the gateway of the device's subnet.
                      maxLength: 39
                      type: string
                      x-kubernetes-validations:
                      - message: must be an address in canonical form
                        rule: isIP(self) && ip.isCanonical(self)
                  required:
                  - to
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .via
                    message: must be of the family of to
                    rule: '!has(self.via) || !isIP(self.via) || !isCIDR(self.to) ||
                      ip(self.via).family() == cidr(self.to).ip().family()'
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - to
                - metric
                x-kubernetes-list-type: map
              subnets:
                description: |-
                  subnets are the network's addresses. A device gets one of each family,
                  from the first subnet of the family that is for its node and has one
                  left. Without subnets devices get no address.
                items:
                  description: NetworkSubnet is a subnet of a network.
                  properties:
                    cidr:
                      description: cidr is the subnet, for example 192.0.2.0/24 or
                        2001:db8::/64.
                      maxLength: 43
                      type: string
                      x-kubernetes-validations:
                      - message: 'must be a subnet with no bit set beyond the prefix
                          length, in canonical form: for example 192.0.2.0/24 or 2001:db8::/64'
                        rule: isCIDR(self) && string(cidr(self).masked()) == self
                    exclude:
                      description: exclude are addresses and subnets that are not
                        given out.
                      items:
                        maxLength: 43
                        type: string
                        x-kubernetes-validations:
                        - message: must be an address or a subnet in canonical form
                          rule: 'isIP(self) ? ip.isCanonical(self) : isCIDR(self)
                            && string(cidr(self).masked()) == self'
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: set
                    gateway:
                      description: |-
                        gateway is the router of the subnet. It is not given out, and the next
                        hop of routes without via; no default route comes of it.
                      maxLength: 39
                      type: string
                      x-kubernetes-validations:
                      - message: must be an address in canonical form
                        rule: isIP(self) && ip.isCanonical(self)
                    nodeSelector:
                      description: |-
                        nodeSelector selects the nodes that the subnet is for, by the labels of
                        their Node objects, as racks may have subnets of their own. Left out it
                        is for all of them.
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
                    ranges:
                      description: |-
                        ranges are what of the subnet is given out. Left out it is every address.
                        Never given out are the gateway and, of a subnet of more than two, the
                        first address (of IPv6 the routers' anycast address) and the last one of
                        IPv4.
                      items:
                        description: AddressRange is a range of addresses, the ends
                          included.
                        properties:
                          from:
                            description: from is the first address.
                            maxLength: 39
                            type: string
                            x-kubernetes-validations:
                            - message: must be an address in canonical form
                              rule: isIP(self) && ip.isCanonical(self)
                          to:
                            description: to is the last address, not before from.
                            maxLength: 39
                            type: string
                            x-kubernetes-validations:
                            - message: must be an address in canonical form
                              rule: isIP(self) && ip.isCanonical(self)
                        required:
                        - from
                        - to
                        type: object
                      maxItems: 16
                      type: array
                      x-kubernetes-list-type: atomic
                  required:
                  - cidr
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .gateway
                    message: must be an address of the subnet
                    rule: '!has(self.gateway) || !isIP(self.gateway) || !isCIDR(self.cidr)
                      || cidr(self.cidr).containsIP(self.gateway)'
                  - fieldPath: .gateway
                    message: a subnet of one address has no gateway
                    rule: '!has(self.gateway) || !isCIDR(self.cidr) || cidr(self.cidr).prefixLength()
                      < (cidr(self.cidr).ip().family() == 4 ? 32 : 128)'
                  - fieldPath: .ranges
                    message: a range must be in the subnet
                    rule: '!has(self.ranges) || !isCIDR(self.cidr) || self.ranges.all(r,
                      (!isIP(r.from) || cidr(self.cidr).containsIP(r.from)) && (!isIP(r.to)
                      || cidr(self.cidr).containsIP(r.to)))'
                maxItems: 8
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - cidr
                x-kubernetes-list-type: map
              vf:
                description: |-
                  vf are the rights and limits that a VF has in the network. What is left
                  out stays as it is on the host, and what is set is put back after the
                  pod. A device that is no VF is refused where one is set.
                properties:
                  linkState:
                    description: |-
                      linkState is the carrier that the pod sees: Auto is that of the PF,
                      Enable makes VFs of a PF reach each other without one, Disable is down.
                    enum:
                    - Auto
                    - Enable
                    - Disable
                    type: string
                  maxTxRate:
                    description: |-
                      maxTxRate is the highest rate that the VF can send at, in Mbit/s, 0 for
                      no limit.
                    format: int32
                    minimum: 0
                    type: integer
                  minTxRate:
                    description: |-
                      minTxRate is the rate that the VF can send at in any case, in Mbit/s, 0
                      for none.
                    format: int32
                    minimum: 0
                    type: integer
                  spoofCheck:
                    description: |-
                      spoofCheck drops frames that the pod sends from another hardware address
                      than the VF's.
                    type: boolean
                  trust:
                    description: |-
                      trust lets the pod change what else only the host may: the VF's hardware
                      address, and that it receives frames for others. What exactly is up to the
                      PF's driver.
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
                  vlan is the VLAN that a VF's PF tags and filters the VF's frames with, 0
                  for none. A device that cannot be held to a VLAN is refused. Without a
                  VLAN a VF's frames are sent as the pod makes them, tagged ones too.
                format: int32
                maximum: 4094
                minimum: 0
                type: integer
              vlanPriority:
                description: vlanPriority is the priority (802.1p) in the tag, 0 if
                  left out.
                format: int32
                maximum: 7
                minimum: 0
                type: integer
              vlanProtocol:
                description: |-
                  vlanProtocol is the tag's protocol, 802.1Q if left out. Few PFs have
                  802.1ad.
                enum:
                - 802.1Q
                - 802.1ad
                type: string
            required:
            - namespaceSelector
            type: object
            x-kubernetes-validations:
            - fieldPath: .vlanPriority
              message: 'a priority is part of a VLAN''s tag: the network needs a vlan,
                or no vlanPriority'
              rule: '!has(self.vlanPriority) || self.vlanPriority == 0 || (has(self.vlan)
                && self.vlan > 0)'
            - fieldPath: .subnets
              message: two subnets of a network must not overlap
              rule: '!has(self.subnets) || self.subnets.all(i, a, self.subnets.all(j,
                b, i == j || !isCIDR(a.cidr) || !isCIDR(b.cidr) || !cidr(a.cidr).containsCIDR(b.cidr)))'
            - fieldPath: .routes
              message: a route without via needs a subnet of its family with a gateway
              rule: '!has(self.routes) || self.routes.all(r, has(r.via) || !isCIDR(r.to)
                || (has(self.subnets) && self.subnets.exists(s, isCIDR(s.cidr) &&
                has(s.gateway) && cidr(s.cidr).ip().family() == cidr(r.to).ip().family())))'
            - fieldPath: .policyRouting
              message: there is nothing to route by without subnets or derive
              rule: '!has(self.policyRouting) || has(self.policyRouting.derive) ||
                has(self.subnets)'
            - fieldPath: .addressReuse
              message: there is no address to use again without subnets
              rule: '!has(self.addressReuse) || self.addressReuse.mode == ''None''
                || has(self.subnets)'
            - fieldPath: .mtu
              message: must be at least 1280 in a network with IPv6
              rule: '!has(self.mtu) || self.mtu >= 1280 || !has(self.subnets) || self.subnets.all(s,
                !isCIDR(s.cidr) || cidr(s.cidr).ip().family() == 4)'
            - fieldPath: .vlanProtocol
              message: 'a protocol is that of a VLAN''s tag: the network needs a vlan,
                or no vlanProtocol'
              rule: '!has(self.vlanProtocol) || self.vlanProtocol == ''802.1Q'' ||
                (has(self.vlan) && self.vlan > 0)'
          status:
            description: status is written by the operator.
            properties:
              claims:
                description: claims is the number of claims that have an address of
                  the network.
                format: int32
                type: integer
              conditions:
                description: 'conditions are the network''s conditions: Ready, Conflicting
                  and Untagged.'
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
              free:
                description: |-
                  free is the number of addresses that are left of each family, for people:
                  from a million on as a power of two, such as "250 IPv4, 2^64 IPv6".
                maxLength: 64
                type: string
              freeAddresses:
                description: freeAddresses is the number of addresses that are left,
                  at most 2^63-1.
                format: int64
                type: integer
              observedGeneration:
                description: |-
                  observedGeneration is the generation of the object of which the status
                  speaks.
                format: int64
                type: integer
              reservedAddresses:
                description: |-
                  reservedAddresses is the number of addresses that no device has and that
                  are kept for pods: addressReuse.
                format: int64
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
                      description: free is the number of addresses that are left,
                        at most 2^63-1.
                      format: int64
                      type: integer
                    reserved:
                      description: reserved is the number of addresses that are kept
                        for pods.
                      format: int64
                      type: integer
                    used:
                      description: used is the number of addresses that devices have.
                      format: int64
                      type: integer
                  required:
                  - cidr
                  - free
                  - used
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - cidr
                x-kubernetes-list-type: map
              usedAddresses:
                description: usedAddresses is the number of addresses that devices
                  have.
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
    served: true
    storage: true
    subresources:
      status: {}
