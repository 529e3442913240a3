---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.22.0
  labels:
    io.cilium.k8s.crd.schema.version: 999.0.0
  name: ciliumnetworkdriverprefixsets.cilium.io
spec:
  group: cilium.io
  names:
    categories:
    - cilium
    kind: CiliumNetworkDriverPrefixSet
    listKind: CiliumNetworkDriverPrefixSetList
    plural: ciliumnetworkdriverprefixsets
    shortNames:
    - ndprefix
    singular: ciliumnetworkdriverprefixset
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - description: Whether the node has all its prefixes
      jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - description: Prefixes that the node may use
      jsonPath: .status.assigned
      name: Prefixes
      type: string
    - description: Why the node lacks a prefix
      jsonPath: .status.conditions[?(@.type=="Ready")].message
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
          CiliumNetworkDriverPrefixSet holds one node's prefixes in the perNode subnets of one network. Its name is
          NETWORK.NODE. The administrator or the driver requests prefixes in the spec. The node uses a prefix once the operator
          has found that no other node has it.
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
            description: spec requests the prefixes.
            properties:
              network:
                description: network is the name of the network.
                maxLength: 63
                pattern: ^[^.]+$
                type: string
              node:
                description: node is the name of the node, which need not exist yet.
                maxLength: 253
                type: string
              prefixes:
                description: prefixes are the node's prefixes. Each belongs to the
                  rail of the subnet that contains it.
                items:
                  description: NodePrefix is a node's part of a subnet.
                  properties:
                    cidr:
                      description: cidr is the prefix, for example 192.0.2.6/31.
                      maxLength: 43
                      type: string
                      x-kubernetes-validations:
                      - message: must be a CIDR without host bits
                        rule: isCIDR(self) && cidr(self) == cidr(self).masked()
                    gateway:
                      description: gateway replaces the gateway that follows from
                        the subnet's gatewayOffset.
                      maxLength: 39
                      type: string
                      x-kubernetes-validations:
                      - message: must be an IP address
                        rule: isIP(self)
                    parent:
                      description: parent is the host interface from whose address
                        the agent took the prefix.
                      maxLength: 15
                      type: string
                  required:
                  - cidr
                  type: object
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - cidr
                x-kubernetes-list-type: map
            required:
            - network
            - node
            type: object
          status:
            description: status is written by the operator.
            properties:
              assigned:
                description: assigned lists the prefixes that the node may use.
                items:
                  maxLength: 43
                  type: string
                maxItems: 256
                type: array
                x-kubernetes-list-type: atomic
              conditions:
                description: conditions holds Ready, which is False while the node
                  lacks a prefix.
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
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - fieldPath: .metadata
          message: the name must have the form <network>.<node>
          rule: self.metadata.name == self.spec.network + '.' + self.spec.node
    selectableFields:
    - jsonPath: .spec.network
    - jsonPath: .spec.node
    served: true
    storage: true
    subresources:
      status: {}
