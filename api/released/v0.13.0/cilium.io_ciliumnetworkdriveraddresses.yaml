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
          deleted, and the agent on the pod's next node takes it over.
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
                description: namespace is the namespace of the claim and the pod.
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
            - claim
            - device
            - namespace
            - network
            - node
            - pod
            - request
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
              rule: oldSelf.state != 'InUse' || self.node == oldSelf.node && self.claim.name
                == oldSelf.claim.name && self.claim.uid == oldSelf.claim.uid && self.pod.uid
                == oldSelf.pod.uid && self.request == oldSelf.request && self.device
                == oldSelf.device && has(self.vlan) == has(oldSelf.vlan) && (!has(self.vlan)
                || self.vlan == oldSelf.vlan) && has(self.pool) == has(oldSelf.pool)
                && (!has(self.pool) || self.pool == oldSelf.pool) || has(oldSelf.secondUser)
                && !has(self.secondUser) && self.node == oldSelf.secondUser.node &&
                self.claim.uid == oldSelf.secondUser.claim.uid && self.pod.uid ==
                oldSelf.secondUser.pod.uid && self.device == oldSelf.secondUser.device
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
    subresources: {}
