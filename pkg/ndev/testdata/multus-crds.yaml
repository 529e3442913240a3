# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Stand-ins without schemas for the CRDs of Multus, the SR-IOV Network Operator and whereabouts.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: network-attachment-definitions.k8s.cni.cncf.io}
spec:
  group: k8s.cni.cncf.io
  names: {kind: NetworkAttachmentDefinition, plural: network-attachment-definitions}
  scope: Namespaced
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sriovnetworknodepolicies.sriovnetwork.openshift.io}
spec:
  group: sriovnetwork.openshift.io
  names: {kind: SriovNetworkNodePolicy, plural: sriovnetworknodepolicies}
  scope: Namespaced
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sriovnetworks.sriovnetwork.openshift.io}
spec:
  group: sriovnetwork.openshift.io
  names: {kind: SriovNetwork, plural: sriovnetworks}
  scope: Namespaced
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: ippools.whereabouts.cni.cncf.io}
spec:
  group: whereabouts.cni.cncf.io
  names: {kind: IPPool, plural: ippools}
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
