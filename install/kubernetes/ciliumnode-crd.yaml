# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# A minimal CiliumNode CRD for clusters without Cilium. The agents create the objects, and the operator reads their
# labels. Do NOT apply it to a cluster with Cilium, because it would replace Cilium's CRD of the same name.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: ciliumnodes.cilium.io
spec:
  group: cilium.io
  names:
    categories: [cilium]
    kind: CiliumNode
    listKind: CiliumNodeList
    plural: ciliumnodes
    shortNames: [cn, ciliumn]
    singular: ciliumnode
  scope: Cluster
  versions:
  - name: v2
    served: true
    storage: true
    additionalPrinterColumns:
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    schema:
      openAPIV3Schema:
        description: A node. The network driver uses its name, its labels and its pod ranges.
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
