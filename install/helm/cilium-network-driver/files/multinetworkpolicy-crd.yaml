# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# The MultiNetworkPolicy API of the Network Plumbing Working Group. The driver also works with that group's own CRD, so
# it checks the values itself.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: multi-networkpolicies.k8s.cni.cncf.io
spec:
  group: k8s.cni.cncf.io
  scope: Namespaced
  names:
    kind: MultiNetworkPolicy
    plural: multi-networkpolicies
    singular: multi-networkpolicy
    shortNames: [multi-policy]
  versions:
  - name: v1beta1
    served: true
    storage: true
    additionalPrinterColumns:
    - {name: For, type: string, jsonPath: '.metadata.annotations.k8s\.v1\.cni\.cncf\.io/policy-for'}
    - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
    schema:
      openAPIV3Schema:
        description: A NetworkPolicy for the networks in the annotation k8s.v1.cni.cncf.io/policy-for.
        type: object
        properties:
          spec:
            description: See "kubectl explain networkpolicy.spec".
            type: object
            properties:
              podSelector: &selector
                type: object
                x-kubernetes-map-type: atomic
                properties:
                  matchLabels: {type: object, additionalProperties: {type: string}}
                  matchExpressions:
                    type: array
                    items:
                      type: object
                      required: [key, operator]
                      properties:
                        key: {type: string}
                        operator: {type: string, enum: [In, NotIn, Exists, DoesNotExist]}
                        values: &strings {type: array, items: {type: string}}
              policyTypes: *strings
              ingress:
                type: array
                items:
                  type: object
                  properties:
                    from: &peers
                      type: array
                      items:
                        type: object
                        properties:
                          podSelector: *selector
                          namespaceSelector: *selector
                          ipBlock:
                            type: object
                            required: [cidr]
                            properties:
                              cidr: {type: string}
                              except: *strings
                    ports: &ports
                      type: array
                      items:
                        type: object
                        properties:
                          protocol: {type: string}
                          port: {x-kubernetes-int-or-string: true}
                          endPort: {type: integer, minimum: 1, maximum: 65535}
              egress:
                type: array
                items:
                  type: object
                  properties:
                    to: *peers
                    ports: *ports
