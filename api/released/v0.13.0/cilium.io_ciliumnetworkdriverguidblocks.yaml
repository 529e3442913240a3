---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.22.0
  labels:
    io.cilium.k8s.crd.schema.version: 999.0.0
  name: ciliumnetworkdriverguidblocks.cilium.io
spec:
  group: cilium.io
  names:
    categories:
    - cilium
    kind: CiliumNetworkDriverGUIDBlock
    listKind: CiliumNetworkDriverGUIDBlockList
    plural: ciliumnetworkdriverguidblocks
    shortNames:
    - ndguid
    singular: ciliumnetworkdriverguidblock
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - description: Node of the PF
      jsonPath: .spec.node
      name: Node
      type: string
    - description: PCI address of the PF
      jsonPath: .spec.pf
      name: PF
      type: string
    - description: VF that has the first GUID
      jsonPath: .spec.firstVF
      name: First VF
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v2alpha1
    schema:
      openAPIV3Schema:
        description: |-
          CiliumNetworkDriverGUIDBlock reserves 256 InfiniBand GUIDs for the VFs of one PF. Its name is the first GUID, so the
          API server guarantees uniqueness. The node's agent creates it. VFs keep their GUIDs when their Node is deleted, so
          nothing deletes a block. Delete it yourself once the machine has left the fabric.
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
            description: spec identifies the owner of the block.
            properties:
              firstVF:
                description: firstVF is the index of the VF that has the first GUID.
                  The following VFs have the following GUIDs.
                format: int32
                minimum: 0
                multipleOf: 256
                type: integer
              node:
                description: node is the node of the PF.
                maxLength: 253
                minLength: 1
                type: string
              pf:
                description: pf is the PF's PCI address, such as 0000:03:00.0.
                maxLength: 20
                type: string
            required:
            - firstVF
            - node
            - pf
            type: object
            x-kubernetes-validations:
            - message: the owner of a block is immutable
              rule: self == oldSelf
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - fieldPath: .metadata
          message: the name must be a GUID of 16 hexadecimal digits that ends with
            00
          rule: self.metadata.name.matches('^[0-9a-f]{14}00$')
    selectableFields:
    - jsonPath: .spec.node
    served: true
    storage: true
    subresources: {}
