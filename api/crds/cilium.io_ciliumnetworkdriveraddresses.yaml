---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.22.0
  labels:
    io.cilium.k8s.crd.schema.version: 999.0.0
  name: ciliumnetworkdriveraddresses.cilium.io
spec:
  group: cilium.io
  names:
    categories:
    - cilium
    kind: CiliumNetworkDriverAddress
    listKind: CiliumNetworkDriverAddressList
    plural: ciliumnetworkdriveraddresses
    shortNames:
    - ndaddr
    singular: ciliumnetworkdriveraddress
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - description: Network of the address
      jsonPath: .spec.network
      name: Network
      type: string
    - description: The address
      jsonPath: .spec.address
      name: Address
      type: string
    - description: InUse, or Released but reserved for the pod
      jsonPath: .spec.state
      name: State
      type: string
    - description: Node that uses the address, or used it last
      jsonPath: .spec.node
      name: Node
      type: string
    - description: Namespace of the claim and the pod
      jsonPath: .spec.namespace
      name: Namespace
      type: string
    - description: Pod that has the device
      jsonPath: .spec.pod.name
      name: Pod
      type: string
    - description: Claim that has the device
      jsonPath: .spec.claim.name
      name: Claim
      priority: 1
      type: string
    - description: The device
      jsonPath: .spec.device
      name: Device
      priority: 1
      type: string
    - description: Service that has the address instead of a claim
      jsonPath: .spec.service
      name: Service
      priority: 1
      type: string
    - description: Pod that has the Service's address
      jsonPath: .status.holder.name
      name: Holder
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v2alpha1
    schema:
      openAPIV3Schema:
        description: |-
          CiliumNetworkDriverAddress records that an IP address is assigned to a device. The object's name contains the
          address, so the API server guarantees uniqueness. The node's agent creates and deletes the object. Do not delete it
          while the node exists, because a pod may still use the address. A reserved address becomes Released instead of being
          deleted, and the agent on the pod's next node takes it over. The operator creates and deletes the address of a
          Service.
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
            description: spec identifies the owner of the address.
            properties:
              address:
                description: address is the address in canonical form.
                maxLength: 39
                type: string
                x-kubernetes-validations:
                - message: must be an address in canonical form
                  rule: isIP(self) && ip.isCanonical(self)
              claim:
                description: claim is the claim that the device is prepared for.
                properties:
                  name:
                    description: name is the object's name.
                    maxLength: 253
                    type: string
                  uid:
                    description: uid is the object's UID.
                    maxLength: 128
                    minLength: 1
                    type: string
                required:
                - name
                - uid
                type: object
              device:
                description: device is the device's name.
                maxLength: 63
                minLength: 1
                type: string
              namespace:
                description: namespace is the namespace of the claim and the pod,
                  or of the Service.
                maxLength: 63
                minLength: 1
                type: string
              network:
                description: network is the name of the network.
                maxLength: 63
                minLength: 1
                type: string
              node:
                description: node is the node that uses the address, or used it last.
                maxLength: 253
                minLength: 1
                type: string
              pod:
                description: pod is the pod that has the claim's devices.
                properties:
                  name:
                    description: name is the object's name.
                    maxLength: 253
                    type: string
                  uid:
                    description: uid is the object's UID.
                    maxLength: 128
                    minLength: 1
                    type: string
                required:
                - name
                - uid
                type: object
              pool:
                description: pool is the configured name of the device's pool.
                maxLength: 63
                type: string
              releasedAt:
                description: releasedAt is when a Released address was released.
                format: date-time
                type: string
              request:
                description: request is the claim's request that the device satisfies.
                maxLength: 127
                minLength: 1
                type: string
              reservation:
                description: |-
                  reservation identifies the pod's device for which the address stays reserved after release. Without it, release
                  deletes the object.
                properties:
                  claim:
                    description: claim is the claim's name in the pod spec if it comes
                      from a template, and otherwise the ResourceClaim's name.
                    maxLength: 253
                    minLength: 1
                    type: string
                  ordinal:
                    description: ordinal is the device's index within the request,
                      starting at 0.
                    format: int32
                    minimum: 0
                    type: integer
                  request:
                    description: request is the claim's request, without the subrequest.
                    maxLength: 63
                    minLength: 1
                    type: string
                required:
                - claim
                - ordinal
                - request
                type: object
              secondUser:
                description: |-
                  secondUser is the device of that virtual machine's other pod during a migration. It becomes the first user when
                  the first user releases the address.
                properties:
                  claim:
                    description: claim is the claim that the device is prepared for.
                    properties:
                      name:
                        description: name is the object's name.
                        maxLength: 253
                        type: string
                      uid:
                        description: uid is the object's UID.
                        maxLength: 128
                        minLength: 1
                        type: string
                    required:
                    - name
                    - uid
                    type: object
                  device:
                    description: device is the device's name.
                    maxLength: 63
                    minLength: 1
                    type: string
                  node:
                    description: node is the device's node.
                    maxLength: 253
                    minLength: 1
                    type: string
                  pod:
                    description: pod is the pod that has the claim's devices.
                    properties:
                      name:
                        description: name is the object's name.
                        maxLength: 253
                        type: string
                      uid:
                        description: uid is the object's UID.
                        maxLength: 128
                        minLength: 1
                        type: string
                    required:
                    - name
                    - uid
                    type: object
                  pool:
                    description: pool is the configured name of the device's pool.
                    maxLength: 63
                    type: string
                  request:
                    description: request is the claim's request that the device satisfies.
                    maxLength: 127
                    minLength: 1
                    type: string
                  vlan:
                    description: vlan is the device's VLAN. 0 means untagged.
                    format: int32
                    maximum: 4094
                    minimum: 0
                    type: integer
                required:
                - claim
                - device
                - node
                - pod
                - request
                type: object
              service:
                description: service names the Service that has the address. Such
                  an address has no node, claim, pod, request or device.
                maxLength: 63
                minLength: 1
                type: string
              state:
                default: InUse
                description: state is InUse while a device has the address, and Released
                  while it is only reserved for a pod.
                enum:
                - InUse
                - Released
                type: string
              virtualMachine:
                description: virtualMachine is set if the address belongs to a virtual
                  machine instead of its pod.
                properties:
                  interface:
                    description: |-
                      interface is the interface's name in the pod. For a device without one, it is the claim's name in the pod, the
                      request and the device's index within the request.
                    maxLength: 330
                    minLength: 1
                    type: string
                  name:
                    description: name is the name of the VirtualMachineInstance.
                    maxLength: 253
                    minLength: 1
                    type: string
                  reserved:
                    description: reserved keeps the address after release, for the
                      next VirtualMachineInstance with the same name.
                    type: boolean
                  uid:
                    description: uid is the UID of the VirtualMachineInstance. Only
                      its pods can share the address.
                    maxLength: 128
                    minLength: 1
                    type: string
                required:
                - interface
                - name
                - uid
                type: object
              vlan:
                description: vlan is the network's VLAN when the address was allocated.
                  0 means untagged.
                format: int32
                maximum: 4094
                minimum: 0
                type: integer
            required:
            - address
            - namespace
            - network
            type: object
            x-kubernetes-validations:
            - message: an address without a reservation is immutable
              rule: self == oldSelf || has(oldSelf.reservation) || has(oldSelf.virtualMachine)
            - message: the reservation of an address is immutable
              rule: '!has(oldSelf.reservation) || has(self.reservation) && self.reservation.claim
                == oldSelf.reservation.claim && self.reservation.request == oldSelf.reservation.request
                && self.reservation.ordinal == oldSelf.reservation.ordinal && self.network
                == oldSelf.network && self.address == oldSelf.address && self.__namespace__
                == oldSelf.__namespace__ && self.pod.name == oldSelf.pod.name'
            - message: an address that is InUse is its device's until it is Released
              rule: oldSelf.state != 'InUse' || has(oldSelf.service) || self.node
                == oldSelf.node && self.claim.name == oldSelf.claim.name && self.claim.uid
                == oldSelf.claim.uid && self.pod.uid == oldSelf.pod.uid && self.request
                == oldSelf.request && self.device == oldSelf.device && has(self.vlan)
                == has(oldSelf.vlan) && (!has(self.vlan) || self.vlan == oldSelf.vlan)
                && has(self.pool) == has(oldSelf.pool) && (!has(self.pool) || self.pool
                == oldSelf.pool) || has(oldSelf.secondUser) && !has(self.secondUser)
                && self.node == oldSelf.secondUser.node && self.claim.uid == oldSelf.secondUser.claim.uid
                && self.pod.uid == oldSelf.secondUser.pod.uid && self.device == oldSelf.secondUser.device
            - message: a Released address can only change to InUse
              rule: oldSelf.state != 'Released' || self.state == 'InUse' || self ==
                oldSelf
            - fieldPath: .state
              message: a Released address requires releasedAt and a reservation; an
                InUse address must not have releasedAt
              rule: 'self.state == ''InUse'' ? !has(self.releasedAt) : has(self.releasedAt)
                && (has(self.reservation) || self.?virtualMachine.?reserved.orValue(false))'
            - message: the virtual machine of an address is immutable
              rule: '!has(oldSelf.virtualMachine) ? !has(self.virtualMachine) : has(self.virtualMachine)
                && self.network == oldSelf.network && self.address == oldSelf.address
                && self.__namespace__ == oldSelf.__namespace__ && self.virtualMachine.name
                == oldSelf.virtualMachine.name && self.virtualMachine.interface ==
                oldSelf.virtualMachine.interface && (oldSelf.state == ''Released''
                || self.virtualMachine == oldSelf.virtualMachine)'
            - fieldPath: .secondUser
              message: only a virtual machine's address that is InUse can have a second
                user
              rule: '!has(self.secondUser) || has(self.virtualMachine) && self.state
                == ''InUse'''
            - message: the two users of an address release it one at a time
              rule: '!has(oldSelf.secondUser) || self.state == ''InUse'' && (!has(self.secondUser)
                || self.secondUser == oldSelf.secondUser)'
            - message: an address needs either service, or all of node, claim, pod,
                request and device
              rule: '[has(self.node), has(self.claim), has(self.pod), has(self.request),
                has(self.device)].all(isSet, isSet != has(self.service))'
            - fieldPath: .service
              message: the address of a Service cannot be reserved
              rule: '!has(self.service) || !has(self.reservation) && !has(self.virtualMachine)'
          status:
            description: status says which pod has a Service's addresses. Only the
              first address of a Service has one.
            properties:
              addresses:
                description: addresses are the Service's addresses, which move together.
                  The first is this object's.
                items:
                  maxLength: 39
                  type: string
                maxItems: 2
                type: array
                x-kubernetes-list-type: atomic
              formerNodes:
                description: |-
                  formerNodes have lost the addresses while they were silent, and may still answer for them. Each node's agent
                  removes its own entry.
                items:
                  maxLength: 253
                  type: string
                maxItems: 16
                type: array
                x-kubernetes-list-type: atomic
              gateway:
                description: gateway is that of the first address's subnet. A pod
                  that reaches it counts as connected.
                maxLength: 45
                type: string
              handshake:
                description: handshake is the last message between the agents of the
                  standby and the holder.
                enum:
                - Accepted
                - Released
                - Requested
                - Refused
                - CutOff
                type: string
              holder:
                description: holder is the pod that has the addresses.
                properties:
                  address:
                    description: address is the interface's own address in the subnet
                      of the Service's first address.
                    maxLength: 39
                    type: string
                  mac:
                    description: mac is the interface's MAC address.
                    maxLength: 128
                    type: string
                  name:
                    description: name is the object's name.
                    maxLength: 253
                    type: string
                  node:
                    description: node is the pod's node.
                    maxLength: 253
                    minLength: 1
                    type: string
                  uid:
                    description: uid is the object's UID.
                    maxLength: 128
                    minLength: 1
                    type: string
                required:
                - address
                - name
                - node
                - uid
                type: object
              leaveReason:
                description: leaveReason is why the holder should lose the addresses,
                  or has lost them. It is empty while the holder is ready.
                enum:
                - FirstUse
                - PodUnready
                - PodTerminating
                - PodGone
                - LinkLost
                - PodDeselected
                - Withdrawn
                - HolderSilent
                - Restored
                type: string
              obstacle:
                description: obstacle is why a pod could not take the addresses, such
                  as another host that has one.
                maxLength: 512
                type: string
              selector:
                description: selector is the Service's label selector. Network policies
                  count the addresses for each pod that it matches.
                maxLength: 8192
                type: string
              standby:
                description: standby is the only pod that may take the addresses next.
                properties:
                  address:
                    description: address is the interface's own address in the subnet
                      of the Service's first address.
                    maxLength: 39
                    type: string
                  mac:
                    description: mac is the interface's MAC address.
                    maxLength: 128
                    type: string
                  name:
                    description: name is the object's name.
                    maxLength: 253
                    type: string
                  node:
                    description: node is the pod's node.
                    maxLength: 253
                    minLength: 1
                    type: string
                  uid:
                    description: uid is the object's UID.
                    maxLength: 128
                    minLength: 1
                    type: string
                required:
                - address
                - name
                - node
                - uid
                type: object
              standbySince:
                description: standbySince is when the standby was first asked to take
                  the addresses.
                format: date-time
                type: string
              term:
                description: |-
                  term grows whenever a pod takes the addresses. It is at least that time, in milliseconds since 1970, so that it
                  also grows across a restore of etcd.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              unreadySince:
                description: unreadySince is the time since which the addresses have
                  no ready holder.
                format: date-time
                type: string
              unreportedMove:
                description: unreportedMove is the cause of the last move, until the
                  operator has recorded its event.
                enum:
                - FirstUse
                - PodUnready
                - PodTerminating
                - PodGone
                - LinkLost
                - PodDeselected
                - Withdrawn
                - HolderSilent
                - Restored
                type: string
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - fieldPath: .metadata
          message: the name must have the form <network>.<address>
          rule: self.metadata.name.startsWith(self.spec.network + '.')
        - fieldPath: .metadata
          message: the name must end with the address, an IPv6 address as eight groups
            of four digits joined by '-'
          rule: '!isIP(self.spec.address) || (ip(self.spec.address).family() == 4
            ? self.metadata.name == self.spec.network + ''.'' + self.spec.address
            : self.metadata.name.matches(''[.]([0-9a-f]{4}-){7}[0-9a-f]{4}$'') &&
            ip(self.metadata.name.substring(self.metadata.name.size() - 39).replace(''-'',
            '':'')) == ip(self.spec.address))'
    selectableFields:
    - jsonPath: .spec.node
    - jsonPath: .spec.secondUser.node
    served: true
    storage: true
    subresources:
      status: {}
