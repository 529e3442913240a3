{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if and (include "network-driver.enabled" .) .Values.operator.enabled (dig "operator" true .Values.admissionPolicies) }}
{{- $labels := include "network-driver.componentLabels" (dict "root" . "component" "operator") }}
---
# RBAC grants the operator these resources in all namespaces. This policy limits it to the objects with its labels, and
# to the classes and templates that a network owns.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-operator
  labels:
    {{- $labels | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    {{- /* Cilium's operator deletes pods and writes EndpointSlices with the same service account. */}}
    - apiGroups: [{{ if not .Cilium }}"", discovery.k8s.io, {{ end }}resource.k8s.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources:
      - deviceclasses
      - endpointslices
      - pods
      - pods/status
      - resourceclaims
      - resourceclaims/status
      - resourceclaimtemplates
  matchConditions:
  - name: is-operator
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:{{ .Values.operator.serviceAccount.name }}'
  variables:
  - name: resource
    expression: request.resource.resource
  - name: states
    expression: '[object, oldObject].filter(o, o != null)'
  validations:
  - expression: >-
      variables.resource != 'endpointslices' || variables.states.all(o,
        o.metadata.?labels[?'endpointslice.kubernetes.io/managed-by'].orValue('') == 'networkdriver.cilium.io')
    message: the network driver's operator may write only the EndpointSlices that it manages
  # kube-proxy ignores slices with this label.
  - expression: >-
      variables.resource != 'endpointslices' || object == null ||
        object.metadata.?labels[?'service.kubernetes.io/headless'].hasValue()
    message: the network driver's operator may write only the EndpointSlices of headless Services
  - expression: >-
      variables.resource == 'endpointslices' || variables.states.all(o,
        {{- if (.Values.multusAnnotations).enabled }}
        variables.resource != 'deviceclasses' &&
          o.metadata.?labels[?'networkdriver.cilium.io/multus-annotation'].hasValue() ||
        variables.resource == 'resourceclaimtemplates' &&
          o.metadata.?annotations[?'networkdriver.cilium.io/nad-digest'].hasValue() ||
        {{- end }}
        variables.resource in ['deviceclasses', 'resourceclaimtemplates'] &&
          o.metadata.?ownerReferences.orValue([]).exists(r, r.kind == 'CiliumNetworkDriverNetwork'))
    message: the network driver's operator may write only the pods, claims, templates and classes that it manages
  - expression: >-
      variables.resource != 'pods' || object == null || object.metadata.?labels == oldObject.metadata.?labels &&
        object.metadata.?finalizers == oldObject.metadata.?finalizers &&
        variables.states.all(o, o.metadata.?annotations.orValue({}).all(k,
          k in ['k8s.v1.cni.cncf.io/network-status', 'networkdriver.cilium.io/allocated'] ||
          object.metadata.?annotations[?k] == oldObject.metadata.?annotations[?k])) &&
        variables.states.all(o, o.status.all(k, k == 'conditions' || object.status[?k] == oldObject.status[?k])) &&
        object.status.?conditions.orValue([]).filter(c, !c.type.startsWith('networkdriver.cilium.io/')) ==
          oldObject.status.?conditions.orValue([]).filter(c, !c.type.startsWith('networkdriver.cilium.io/'))
    message: the network driver's operator may change only its own annotations and conditions of a pod
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-operator
  labels:
    {{- $labels | nindent 4 }}
spec:
  policyName: cilium-network-driver-operator
  validationActions: [Deny]
{{- end }}
