---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.22.0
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
    - description: InUse, or Released and reserved for the pod
      jsonPath: .spec.state
      name: State
      type: string
    - description: Node whose device has it, or had it last
      jsonPath: .spec.node
      name: Node
      type: string
    - description: Namespace of claim and pod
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
          CiliumNetworkDriverAddress says that an address of a network is a device's.
          That the API server takes one object of a name is what makes the address
          unique. The agent of the node makes and deletes it; nobody else should while
          the node exists, as the pod may use the address. One that is reserved is
          Released instead of deleted, and the agent of the node that the pod comes to
          takes it over.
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
            description: spec says whose the address is.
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
                description: namespace is that of claim and pod.
                maxLength: 63
                minLength: 1
                type: string
              network:
                description: network is the name of the network.
                maxLength: 63
                minLength: 1
                type: string
              node:
                description: node is the node whose device has it, or had it when
                  it was released.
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
                description: releasedAt is when the device was free, of an address
                  that is Released.
                format: date-time
                type: string
              request:
                description: request is the claim's request that the device satisfies.
                maxLength: 127
                minLength: 1
                type: string
              reservation:
                description: |-
                  reservation says for which device of the pod's name the address is kept
                  after its device is free. Without one the object is deleted then.
                properties:
                  claim:
                    description: |-
                      claim is the name that the pod has for the claim if the claim was made
                      for it from a template, otherwise the claim's own.
                    maxLength: 253
                    minLength: 1
                    type: string
                  ordinal:
                    description: ordinal is the number of the device among those of
                      the request, from 0.
                    format: int32
                    minimum: 0
                    type: integer
                  request:
                    description: request is the claim's request, without subrequest.
                    maxLength: 63
                    minLength: 1
                    type: string
                required:
                - claim
                - ordinal
                - request
                type: object
              state:
                default: InUse
                description: |-
                  state is InUse while a device has the address. Released is that of one
                  that no device has and that is kept for the pod that it is reserved for.
                enum:
                - InUse
                - Released
                type: string
              vlan:
                description: vlan is the VLAN of the network when the address was
                  taken, 0 for none.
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
            - message: an address is made anew, not changed
              rule: self == oldSelf || has(oldSelf.reservation)
            - message: an address stays reserved for whom it is reserved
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
                && (!has(self.pool) || self.pool == oldSelf.pool)
            - message: an address that is Released changes only as it is taken over,
                InUse
              rule: oldSelf.state != 'Released' || self.state == 'InUse' || self ==
                oldSelf
            - fieldPath: .state
              message: an address that is Released has releasedAt and a reservation,
                and one that is InUse no releasedAt
              rule: 'self.state == ''InUse'' ? !has(self.releasedAt) : has(self.releasedAt)
                && has(self.reservation)'
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - fieldPath: .metadata
          message: the name of an address must be that of its network, a dot and the
            address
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
    served: true
    storage: true
    subresources: {}
