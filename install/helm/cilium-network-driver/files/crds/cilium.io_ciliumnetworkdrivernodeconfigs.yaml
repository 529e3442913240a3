---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.22.0
  labels:
    io.cilium.k8s.crd.schema.version: 999.0.0
  name: ciliumnetworkdrivernodeconfigs.cilium.io
spec:
  group: cilium.io
  names:
    categories:
    - cilium
    kind: CiliumNetworkDriverNodeConfig
    listKind: CiliumNetworkDriverNodeConfigList
    plural: ciliumnetworkdrivernodeconfigs
    shortNames:
    - ndnc
    singular: ciliumnetworkdrivernodeconfig
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - description: Whether the node works with this configuration
      jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - description: Reason of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - description: Whether a part of the configuration could not be applied
      jsonPath: .status.conditions[?(@.type=="Degraded")].status
      name: Degraded
      type: string
    - description: Devices advertised to the scheduler
      jsonPath: .status.devices
      name: Devices
      type: integer
    - description: Devices prepared for a claim
      jsonPath: .status.allocatedDevices
      name: Allocated
      type: integer
    - description: Free and advertised devices of each pool
      jsonPath: .status.poolUse
      name: Pools
      priority: 1
      type: string
    - description: DRA driver name in use
      jsonPath: .status.driverName
      name: Driver
      priority: 1
      type: string
    - description: What could not be applied
      jsonPath: .status.conditions[?(@.type=="Degraded")].message
      name: Message
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v2alpha1
    schema:
      openAPIV3Schema:
        description: CiliumNetworkDriverNodeConfig configures the network driver on
          the node with the same name.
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
            description: spec selects the devices that the node publishes.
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
                          description: BridgeParent is a Linux bridge to which the
                            agent connects pods.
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
                                rule: self.matches('^[!-.0-9;-~]+$') && self != '.'
                                  && self != '..'
                            links:
                              description: links is the maximum number of ports for
                                pods. The default is 32 in a config, and 110 in a
                                network.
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
                                rule: self.matches('^[!-.0-9;-~]+$') && self != '.'
                                  && self != '..'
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
                          description: IPvlanParent is a NIC on which the agent creates
                            ipvlan subinterfaces.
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
                                rule: self.matches('^[!-.0-9;-~]+$') && self != '.'
                                  && self != '..'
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
                        description: ifaces lists more parent interfaces, in the form
                          of Cilium's own network driver.
                        items:
                          description: MacvlanDeviceConfig is a macvlan parent in
                            the form of Cilium's own network driver.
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
                                rule: self.matches('^[!-.0-9;-~]+$') && self != '.'
                                  && self != '..'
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
                          description: MacvlanParent is a NIC on which the agent creates
                            macvlan subinterfaces.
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
                                rule: self.matches('^[!-.0-9;-~]+$') && self != '.'
                                  && self != '..'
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
                    description: sriov configures the manager of SR-IOV virtual functions.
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
                          description: SRIOVDeviceConfig configures one physical function.
                          properties:
                            ifName:
                              description: ifName is the PF's interface name.
                              maxLength: 127
                              type: string
                              x-kubernetes-validations:
                              - message: 'must be an interface name or alternative
                                  name: printable ASCII characters without space,
                                  ''/'' and '':'', not ''.'' or ''..'''
                                rule: self.matches('^[!-.0-9;-~]+$') && self != '.'
                                  && self != '..'
                            mtu:
                              description: mtu raises the PF's MTU, and never lowers
                                it. The change always waits as with waitForDrain.
                              format: int32
                              maximum: 65535
                              minimum: 68
                              type: integer
                            resize:
                              description: resize is when to recreate VFs whose number
                                is not vfCount. The default is Never.
                              enum:
                              - Never
                              - WhenFree
                              type: string
                            vfCount:
                              default: 0
                              description: vfCount is the number of VFs, at most the
                                PF's sriov_totalvfs. If it is 0 or unset, the VFs
                                stay as they are.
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
                            rule: '!has(self.resize) || self.resize != ''WhenFree''
                              || has(self.vfCount) && self.vfCount > 0'
                        maxItems: 64
                        type: array
                        x-kubernetes-list-map-keys:
                        - ifName
                        x-kubernetes-list-type: map
                      pfSelectors:
                        description: pfSelectors configures other PFs by their hardware.
                          The first selector whose lists all match applies.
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
                                - message: must be one PCI identifier of four hexadecimal
                                    digits, for example 8086 or 0x8086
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
                                - message: 'must be the name of a kernel driver: letters,
                                    digits, ''.'', ''_'' and ''-'''
                                  rule: self.matches('^[A-Za-z0-9._-]+$')
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: set
                            ifNames:
                              description: ifNames narrows the other lists to PFs
                                with these names. As in ifaces, such a PF may carry
                                the node's network.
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
                                    in hexadecimal, for example 0000:03:00.1 or 03:00.1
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
                                - message: must be one PCI identifier of four hexadecimal
                                    digits, for example 8086 or 0x8086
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
                            rule: has(self.vendorIDs) && size(self.vendorIDs) > 0
                              || has(self.deviceIDs) && size(self.deviceIDs) > 0 ||
                              has(self.drivers) && size(self.drivers) > 0 || has(self.pciAddrs)
                              && size(self.pciAddrs) > 0
                          - fieldPath: .resize
                            message: 'resize: WhenFree needs a vfCount of 1 or more'
                            rule: '!has(self.resize) || self.resize != ''WhenFree''
                              || has(self.vfCount) && self.vfCount > 0'
                        maxItems: 16
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                type: object
                x-kubernetes-validations:
                - message: an interface cannot be both a macvlan parent and an ipvlan
                    parent
                  rule: '!has(self.macvlan) || !has(self.macvlan.parents) || !has(self.ipvlan)
                    || !has(self.ipvlan.parents) || !self.macvlan.parents.exists(m,
                    self.ipvlan.parents.exists(i, i.ifName == m.ifName))'
                - message: an interface cannot be both a macvlan parent and an ipvlan
                    parent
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
                description: draRegistrationRetryInterval is the delay between attempts
                  to register with kubelet, in seconds.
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
                description: driverName is the DRA driver name. Changing it or a draRegistration
                  field requires an agent restart.
                maxLength: 63
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: 'must be a DNS subdomain: lower case letters, digits, ''-''
                    and ''.'', each part beginning and ending with a letter or digit'
                  rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
              pools:
                description: |-
                  pools group the published devices. A device that matches no pool is not published. If several pools match, the
                  first in name order wins.
                items:
                  description: CiliumNetworkDriverDevicePoolConfig describes one pool
                    of devices.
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
                        description: PoolAttribute is the value of an attribute of
                          a pool's devices.
                        maxLength: 64
                        type: string
                      description: |-
                        attributes are custom string attributes of the pool's devices, such as rail or example.com/rail, for selectors
                        and matchAttribute. A name without a domain is in the driver's domain.
                      maxProperties: 8
                      type: object
                      x-kubernetes-validations:
                      - message: an attribute's name must be an identifier of at most
                          32 letters, digits and '_' that does not begin with a digit,
                          with or without a DNS subdomain of at most 63 characters
                          and '/' before it
                        rule: self.all(k, k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z_][A-Za-z0-9_]{0,31}$')
                          && k.indexOf('/') <= 63)
                      - message: the driver's own attributes (pool, deviceManager,
                          ifName, kernelIfName, mtu, mac, pfName, vfID, vendor, deviceID,
                          driver, linkSpeed, iommuGroup, rdma, rdmaDevice, virtual,
                          vlan, podMTU) and those of kubernetes.io, k8s.io and cni.cncf.io
                          are reserved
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
                          description: deviceIDs matches the PCI device ID of a VF
                            or NIC. A VF's ID differs from its PF's.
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
                          description: drivers matches the kernel driver of a VF or
                            NIC, such as igbvf or vfio-pci.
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
                            - message: 'must be an interface name or alternative name:
                                printable ASCII characters without space, ''/'' and
                                '':'', not ''.'' or ''..'''
                              rule: self.matches('^[!-.0-9;-~]+$') && self != '.'
                                && self != '..'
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
                            - message: 'must be an interface name or alternative name:
                                printable ASCII characters without space, ''/'' and
                                '':'', not ''.'' or ''..'''
                              rule: self.matches('^[!-.0-9;-~]+$') && self != '.'
                                && self != '..'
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
                          description: pfDeviceIDs matches the PCI device ID of a
                            VF's PF.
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
                            - message: 'must be an interface name or alternative name:
                                printable ASCII characters without space, ''/'' and
                                '':'', not ''.'' or ''..'''
                              rule: self.matches('^[!-.0-9;-~]+$') && self != '.'
                                && self != '..'
                          maxItems: 64
                          type: array
                          x-kubernetes-list-type: set
                        pfPciAddrs:
                          description: pfPciAddrs matches the PCI address of a VF's
                            PF, with optional VF indexes as in pfNames.
                          items:
                            maxLength: 127
                            type: string
                            x-kubernetes-validations:
                            - message: must be a PCI address with an optional list
                                of VFs, for example 0000:03:00.0 or 03:00.0#0,2-7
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
                          description: vendorIDs matches the PCI vendor of a VF or
                            NIC.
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
                      - message: 'must be a DNS subdomain: lower case letters, digits,
                          ''-'' and ''.'', each part beginning and ending with a letter
                          or digit'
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
                    message: must not be PFs in the mode AllocateOnly, because Multus
                      finds the VF in the ResourceSlice
                    rule: '!has(self.publish) || self.publish != ''PFs'' || self.mode
                      != ''AllocateOnly'''
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
                x-kubernetes-validations:
                - message: the ifNames of all pools together may have at most 512
                    values
                  rule: 'self.map(p, has(p.filter) && has(p.filter.ifNames) ? size(p.filter.ifNames)
                    : 0).sum() <= 512'
                - message: an ifNames value names one device and may be in the filter
                    of one pool only
                  rule: 'self.map(p, has(p.filter) && has(p.filter.ifNames) ? size(p.filter.ifNames)
                    : 0).sum() > 512 || self.all(i, p, self.all(j, q, j <= i || !has(p.filter)
                    || !has(p.filter.ifNames) || !has(q.filter) || !has(q.filter.ifNames)
                    || !sets.intersects(p.filter.ifNames, q.filter.ifNames)))'
            type: object
            x-kubernetes-validations:
            - fieldPath: .pools
              message: an attribute name must not be prefixed with the driver's name
              rule: '!has(self.pools) || self.pools.all(p, !has(p.attributes) || p.attributes.all(k,
                !k.startsWith(self.driverName + ''/'')))'
          status:
            description: status is written by the node's agent.
            properties:
              addressDigest:
                description: |-
                  addressDigest is a hash of the addresses that the node's devices have. If the Address objects differ from it, the
                  operator asks the agent to repair them.
                maxLength: 64
                type: string
              allocatedDevices:
                description: allocatedDevices is the number of devices prepared for
                  a claim.
                format: int32
                minimum: 0
                type: integer
              conditions:
                description: conditions are Ready, Degraded and ContainerGate.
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
              devices:
                description: devices is the number of devices advertised to the scheduler.
                format: int32
                minimum: 0
                type: integer
              driverName:
                description: driverName is the DRA driver name in use.
                maxLength: 63
                type: string
              duplicateAddresses:
                description: |-
                  duplicateAddresses names the first 64 Address objects that belong to another device, although a device of this
                  node has their address.
                items:
                  maxLength: 253
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
              features:
                description: |-
                  features lists the optional features detected: the API server's ConsumableCapacity and DeviceTaints (at agent
                  startup), and the runtime's NRI and CDI (after the first container with a claim).
                items:
                  maxLength: 64
                  type: string
                maxItems: 32
                type: array
                x-kubernetes-list-type: set
              interfaces:
                description: |-
                  interfaces lists the first 64 of the node's interfaces that a network could name. VFs and the links of pods are
                  left out. kubectl ndev diff judges a network's device by them.
                items:
                  description: HostInterface describes an interface of the node, whether
                    or not the driver uses it.
                  properties:
                    hasAddress:
                      description: hasAddress is true if the node has an address on
                        it that is not link-local.
                      type: boolean
                    isPort:
                      description: isPort is true if it belongs to a bridge, a bond
                        or a VRF.
                      type: boolean
                    maxMTU:
                      description: maxMTU is the highest MTU of a PF.
                      format: int32
                      type: integer
                    maxVFs:
                      description: maxVFs is the number of VFs that it supports.
                      format: int32
                      type: integer
                    mtu:
                      description: mtu is its present MTU.
                      format: int32
                      type: integer
                    name:
                      description: name is the kernel's name.
                      maxLength: 15
                      type: string
                    noCarrier:
                      description: noCarrier is true if it is down or has no carrier.
                      type: boolean
                    otherNames:
                      description: otherNames are its alternative names and its alias,
                        and default if it alone has the default route.
                      items:
                        maxLength: 127
                        type: string
                      maxItems: 8
                      type: array
                      x-kubernetes-list-type: atomic
                    type:
                      description: type is the link type, such as bond or bridge.
                        It is unset for an Ethernet card.
                      maxLength: 32
                      type: string
                    vfs:
                      description: vfs is the present number of its VFs.
                      format: int32
                      type: integer
                    vlanFiltering:
                      description: vlanFiltering is true for a bridge that separates
                        VLANs.
                      type: boolean
                  required:
                  - name
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
              managers:
                description: managers counts the devices of each enabled device manager.
                items:
                  description: DeviceManagerStatus counts the devices of one manager.
                  properties:
                    devices:
                      description: devices is the number of devices in the inventory.
                      format: int32
                      minimum: 0
                      type: integer
                    manager:
                      description: manager is the name of the device manager.
                      maxLength: 63
                      minLength: 1
                      type: string
                    skipped:
                      description: skipped is the number of devices that are deliberately
                        not published.
                      format: int32
                      minimum: 0
                      type: integer
                  required:
                  - devices
                  - manager
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - manager
                x-kubernetes-list-type: map
              moreInterfaces:
                description: moreInterfaces is true if interfaces lacks some interfaces
                  or names.
                type: boolean
              observedGeneration:
                description: observedGeneration is the generation that the agent applied
                  and that this status describes.
                format: int64
                type: integer
              pfs:
                description: pfs reports on sriov.ifaces, sriov.pfSelectors and the
                  PFs of wishes.
                items:
                  description: PFStatus reports on one configured physical function,
                    or on an entry of the configuration that matches none.
                  properties:
                    entry:
                      description: entry is the path of the entry.
                      type: string
                    message:
                      description: message gives the progress or the cause.
                      maxLength: 1024
                      type: string
                    name:
                      description: name is the PF's interface name.
                      type: string
                    state:
                      description: state is Configured, Waiting, Changing, Skipped
                        or Failed.
                      type: string
                    vfs:
                      description: vfs is the current number of VFs.
                      format: int32
                      type: integer
                  required:
                  - entry
                  - state
                  type: object
                maxItems: 128
                type: array
                x-kubernetes-list-type: atomic
              poolUse:
                description: |-
                  poolUse summarizes free and advertised devices per pool for display, such as "sriov-pool 4/7". It may be
                  truncated.
                maxLength: 1024
                type: string
              pools:
                description: pools counts the devices of each pool, including removed
                  pools that still have prepared devices.
                items:
                  description: DevicePoolStatus counts the devices of one pool.
                  properties:
                    allocated:
                      description: allocated is the number of the pool's devices prepared
                        for a claim.
                      format: int32
                      minimum: 0
                      type: integer
                    devices:
                      description: devices is the number of devices advertised in
                        the pool.
                      format: int32
                      minimum: 0
                      type: integer
                    free:
                      description: free is the number of advertised devices that are
                        not prepared.
                      format: int32
                      minimum: 0
                      type: integer
                    message:
                      description: message explains why the pool is empty, and names
                        settings without effect.
                      maxLength: 1024
                      type: string
                    name:
                      description: name is the name of the pool.
                      maxLength: 63
                      minLength: 1
                      type: string
                    nics:
                      description: nics describes the first 64 NICs of the pool's
                        devices, which decides whether they suit a network.
                      items:
                        description: NICStatus describes the devices that one device
                          manager has on one NIC.
                        properties:
                          fault:
                            description: fault is set if none of the devices is healthy.
                            type: string
                          manager:
                            description: manager is the device manager.
                            type: string
                          maxMTU:
                            description: maxMTU is the MTU of a parent or a PF, which
                              its devices cannot exceed.
                            format: int32
                            type: integer
                          name:
                            description: name is the name of the parent, the PF or
                              the physical NIC.
                            type: string
                          noRDMA:
                            description: noRDMA is true if the free devices have no
                              RDMA device.
                            type: boolean
                          noVLANFiltering:
                            description: noVLANFiltering is true for a bridge that
                              does not separate VLANs.
                            type: boolean
                          nodeNIC:
                            description: nodeNIC is true for an ipvlan parent that
                              carries the node's own traffic.
                            type: boolean
                        required:
                        - manager
                        - name
                        type: object
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: atomic
                    pfs:
                      description: |-
                        pfs lists the first 64 PFs of the pool's devices. A PF whose devices disappear stays listed until the node config
                        changes. Pools that share a PF are on one L2 segment.
                      items:
                        maxLength: 15
                        type: string
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: set
                  required:
                  - devices
                  - name
                  type: object
                maxItems: 1024
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              problems:
                description: problems lists the first 64 problems, the most severe
                  first. Those that differ only in their message appear once.
                items:
                  description: Problem is something that an agent reports about its
                    node. Programs decide by all fields except the message.
                  properties:
                    field:
                      description: field is the path of the setting under deviceManagerConfigs,
                        such as macvlan.parents[0].ifName.
                      type: string
                    impact:
                      description: |-
                        impact is NotReady or Degraded, like the conditions. It is Waiting for a change that is under way, and Notice for
                        anything else.
                      type: string
                    interface:
                      description: interface is the PF or parent that the problem
                        concerns, as the config names it.
                      type: string
                    manager:
                      description: manager is the device manager that the problem
                        concerns.
                      type: string
                    message:
                      description: message gives the cause, and the fix if it is known.
                      maxLength: 1024
                      type: string
                    pools:
                      description: pools are the pools that the problem concerns.
                      items:
                        type: string
                      type: array
                      x-kubernetes-list-type: atomic
                    reason:
                      description: reason identifies the kind of problem, such as
                        ConfigNotMet.
                      maxLength: 63
                      type: string
                    vlans:
                      description: vlans are the VLANs on the interface that the problem
                        concerns.
                      items:
                        description: VLANRange is a range of VLAN IDs.
                        properties:
                          from:
                            description: from is the first ID. 0 stands for untagged
                              frames.
                            format: int32
                            type: integer
                          to:
                            description: to is the last ID.
                            format: int32
                            type: integer
                        required:
                        - from
                        - to
                        type: object
                      type: array
                      x-kubernetes-list-type: atomic
                  required:
                  - impact
                  - message
                  - reason
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
              rdmaMode:
                description: rdmaMode is the RDMA network namespace mode; see rdma-system(8).
                  It is unset if the kernel has no RDMA.
                enum:
                - shared
                - exclusive
                type: string
              routing:
                description: routing has what the operator needs to keep the cluster
                  reachable in the node's pods.
                properties:
                  hasClusterCIDRs:
                    description: hasClusterCIDRs is true if the agent has the Helm
                      value clusterCIDRs.
                    type: boolean
                  nodeSubnets:
                    description: nodeSubnets are the first 16 subnets in which the
                      node has an address. Those of the Node's addresses come first.
                    items:
                      maxLength: 43
                      type: string
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                  podSubnets:
                    description: podSubnets are the first 32 subnets that the node's
                      pods reach through their devices, outside a VRF.
                    items:
                      description: PodSubnet is the subnet of a pod's address.
                      properties:
                        cidr:
                          description: cidr is the subnet.
                          maxLength: 43
                          type: string
                        network:
                          description: network is the network that the device has
                            joined, if any.
                          maxLength: 253
                          type: string
                      required:
                      - cidr
                      type: object
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
              skippedDevices:
                description: skippedDevices lists the first 64 devices that are deliberately
                  not published.
                items:
                  description: SkippedDevice is a device that is deliberately not
                    published.
                  properties:
                    device:
                      description: device is the name that the device would be published
                        under.
                      maxLength: 63
                      minLength: 1
                      type: string
                    manager:
                      description: manager is the name of the device's manager.
                      maxLength: 63
                      minLength: 1
                      type: string
                    reason:
                      description: reason explains why the device is not published.
                      maxLength: 1024
                      type: string
                  required:
                  - device
                  - manager
                  - reason
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - manager
                - device
                x-kubernetes-list-type: map
              wishes:
                description: wishes reports on each wish.
                items:
                  description: WishStatus reports what has become of a wish.
                  properties:
                    hasDevices:
                      description: hasDevices is true if the node has devices for
                        the wish.
                      type: boolean
                    ifName:
                      description: ifName is the name under which the rest of the
                        status has the NIC. It is set if the wish has another name
                        first.
                      maxLength: 127
                      type: string
                    key:
                      description: key is that of the wish.
                      maxLength: 63
                      type: string
                    nics:
                      description: nics describes the first 64 NICs of those devices,
                        which decides whether they suit a network.
                      items:
                        description: NICStatus describes the devices that one device
                          manager has on one NIC.
                        properties:
                          fault:
                            description: fault is set if none of the devices is healthy.
                            type: string
                          manager:
                            description: manager is the device manager.
                            type: string
                          maxMTU:
                            description: maxMTU is the MTU of a parent or a PF, which
                              its devices cannot exceed.
                            format: int32
                            type: integer
                          name:
                            description: name is the name of the parent, the PF or
                              the physical NIC.
                            type: string
                          noRDMA:
                            description: noRDMA is true if the free devices have no
                              RDMA device.
                            type: boolean
                          noVLANFiltering:
                            description: noVLANFiltering is true for a bridge that
                              does not separate VLANs.
                            type: boolean
                          nodeNIC:
                            description: nodeNIC is true for an ipvlan parent that
                              carries the node's own traffic.
                            type: boolean
                        required:
                        - manager
                        - name
                        type: object
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: atomic
                    pfs:
                      description: pfs are the host interfaces that carry the traffic
                        of those devices.
                      items:
                        maxLength: 15
                        type: string
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: set
                    pool:
                      description: pool is the pool that has the NIC's devices, or
                        would have them.
                      maxLength: 63
                      type: string
                    skipped:
                      description: skipped says why the agent has skipped the wish.
                      maxLength: 1024
                      type: string
                    warning:
                      description: warning names a setting that has no effect, because
                        the spec has another value.
                      maxLength: 1024
                      type: string
                  required:
                  - key
                  type: object
                maxItems: 256
                type: array
                x-kubernetes-list-type: atomic
              withoutCounters:
                description: |-
                  withoutCounters lists PFs that report no VF counters. Their VFs that use a userspace driver have no traffic
                  metrics.
                items:
                  maxLength: 15
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
            type: object
          wishes:
            description: |-
              wishes are the devices that networks ask of this node, the oldest first. The operator writes them, and the agent
              adds them to the spec.
            items:
              description: Wish is what networks ask of a node with their field device.
                It names no network, so that any number can share it.
              properties:
                allowSharedRDMA:
                  description: allowSharedRDMA is as in a pool, but only for this
                    network.
                  type: boolean
                allowVFIO:
                  description: allowVFIO is as in a pool, but only for these networks.
                  type: boolean
                attribute:
                  description: attribute marks the NIC's devices for the networks'
                    classes. It is a hash of the NIC and the node selector.
                  maxLength: 32
                  type: string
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
                      description: links is the maximum number of subinterfaces. The
                        default is 32 in a config, and 110 in a network.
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
                key:
                  description: key is a hash of the other fields.
                  maxLength: 63
                  type: string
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
                      description: links is the maximum number of subinterfaces. The
                        default is 32 in a config, and 110 in a network.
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
                      - message: 'must be an interface name or alternative name: printable
                          ASCII characters without space, ''/'' and '':'', not ''.''
                          or ''..'''
                        rule: self.matches('^[!-.0-9;-~]+$') && self != '.' && self
                          != '..'
                  required:
                  - ifName
                  type: object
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
                      - message: 'must be an interface name or alternative name: printable
                          ASCII characters without space, ''/'' and '':'', not ''.''
                          or ''..'''
                        rule: self.matches('^[!-.0-9;-~]+$') && self != '.' && self
                          != '..'
                    mtu:
                      description: mtu raises the PF's MTU, and never lowers it. The
                        change always waits as with waitForDrain.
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
              required:
              - attribute
              - key
              type: object
            maxItems: 256
            type: array
            x-kubernetes-list-type: atomic
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - fieldPath: .spec.pools
          message: the node's name and the pool's name, joined by a slash, must be
            at most 253 characters
          rule: '!has(self.spec.pools) || self.spec.pools.all(p, size(self.metadata.name)
            + 1 + size(p.name) <= 253)'
    served: true
    storage: true
    subresources:
      status: {}
