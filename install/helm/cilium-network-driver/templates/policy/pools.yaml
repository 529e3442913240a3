{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if and (include "network-driver.enabled" .) (dig "configs" true .Values.admissionPolicies) }}
{{- $labels := include "network-driver.labels" . }}
---
# A device is in one pool only, so the second of two pools with equal filters stays empty. That is easy to write when
# merging two printed configs.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-pools
  labels:
    {{- $labels | nindent 4 }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [cilium.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [ciliumnetworkdriverclusterconfigs, ciliumnetworkdrivernodeconfigs]
  matchConditions:
  - name: is-not-generated
    expression: "!object.metadata.?labels[?'networkdriver.cilium.io/managed-by'].hasValue()"
  variables:
  - name: spec
    expression: dyn(object).spec
  - name: pools
    expression: variables.spec.?pools.or(variables.spec.?spec.?pools).orValue([])
  # A node has the pools of the spec, and those of each group that selects it.
  - name: combinations
    expression: >-
      [variables.pools] + variables.spec.?nodeGroups.orValue([]).map(g, variables.pools + g.patch.?pools.orValue([]))
  - name: twins
    expression: >-
      variables.combinations.map(all, all.filter(a, has(a.filter) &&
        all.exists(b, b.name != a.name && has(b.filter) && b.filter == a.filter)).map(a, a.name)).filter(n, n.size() > 0)
  validations:
  - expression: variables.twins.size() == 0
    messageExpression: >-
      'the pools ' + variables.twins[0].join(', ') + ' have equal filters, so one takes all free devices; ' +
        'keep one of them, and name it in all networks'
    message: two pools have equal filters, so one takes all free devices; keep one of them, and name it in all networks
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-pools
  labels:
    {{- $labels | nindent 4 }}
spec:
  policyName: cilium-network-driver-pools
  validationActions: [Warn]
{{- end }}
