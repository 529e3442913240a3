# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Stand-ins for the two CRDs that Cilium 1.21 adds. Their pools have no restrictions.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: ciliumnetworkdrivernodeconfigs.cilium.io
  labels: {io.cilium.k8s.crd.schema.version: 1.34.11}
spec:
  group: cilium.io
  names: {kind: CiliumNetworkDriverNodeConfig, plural: ciliumnetworkdrivernodeconfigs, shortNames: [ndnc]}
  scope: Cluster
  versions:
  - name: v2alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              pools:
                type: array
                items:
                  type: object
                  properties:
                    name: {type: string}
                    filter: {type: object, x-kubernetes-preserve-unknown-fields: true}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: ciliumnetworkdriverclusterconfigs.cilium.io
  labels: {io.cilium.k8s.crd.schema.version: 1.34.11}
spec:
  group: cilium.io
  names: {kind: CiliumNetworkDriverClusterConfig, plural: ciliumnetworkdriverclusterconfigs, shortNames: [ndcc]}
  scope: Cluster
  versions:
  - name: v2alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              spec:
                type: object
                x-kubernetes-preserve-unknown-fields: true
                properties:
                  pools:
                    type: array
                    items:
                      type: object
                      properties:
                        name: {type: string}
                        filter: {type: object, x-kubernetes-preserve-unknown-fields: true}
