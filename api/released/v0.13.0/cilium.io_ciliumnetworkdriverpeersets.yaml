---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.22.0
  labels:
    io.cilium.k8s.crd.schema.version: 999.0.0
  name: ciliumnetworkdriverpeersets.cilium.io
spec:
  group: cilium.io
  names:
    kind: CiliumNetworkDriverPeerSet
    listKind: CiliumNetworkDriverPeerSetList
    plural: ciliumnetworkdriverpeersets
    shortNames:
    - ndpeers
    singular: ciliumnetworkdriverpeerset
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - description: Network of the addresses
      jsonPath: .spec.network
      name: Network
      type: string
    - description: Namespace of the policies
      jsonPath: .spec.namespace
      name: Namespace
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v2alpha1
    schema:
      openAPIV3Schema:
        description: |-
          CiliumNetworkDriverPeerSet holds a part of the addresses that the MultiNetworkPolicies of one namespace select. The
          operator writes it for the agents. Do not edit it.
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
            description: spec lists the addresses.
            properties:
              namespace:
                description: |-
                  namespace is the namespace of the policies. A set without one is an owner set: it records the pod of each
                  address that another set lists.
                type: string
              network:
                description: network is the name of the network.
                type: string
              peers:
                description: peers are sorted by address.
                items:
                  description: PolicyPeer is one address of a pod.
                  properties:
                    address:
                      description: address is the IP address.
                      type: string
                    pod:
                      description: pod is the pod's UID. Only owner sets have it.
                      type: string
                    ports:
                      additionalProperties:
                        format: int32
                        type: integer
                      description: ports has the numbers of the pod's ports that egress
                        rules name, by protocol/name.
                      type: object
                    selectors:
                      description: selectors are the hashes of the selectors that
                        match the pod.
                      items:
                        type: string
                      type: array
                      x-kubernetes-list-type: atomic
                  required:
                  - address
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              refused:
                description: refused is the reason why the namespace's policies allow
                  nothing, if they select too many addresses.
                type: string
            required:
            - network
            type: object
        required:
        - spec
        type: object
    selectableFields:
    - jsonPath: .spec.namespace
    served: true
    storage: true
    subresources: {}
