{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if and (include "network-driver.enabled" .) (dig "configs" true .Values.admissionPolicies) }}
{{- $labels := include "network-driver.labels" . }}
---
# Under a foreign CRD, any write would permanently drop the restrictions of a config's pools. The driver's CRDs have a
# default for the field claims, so a pool lacks that field only under a foreign CRD.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-configs
  labels:
    {{- $labels | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [cilium.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources:
      - ciliumnetworkdriverclusterconfigs
      - ciliumnetworkdriverclusterconfigs/status
      - ciliumnetworkdrivernodeconfigs
      - ciliumnetworkdrivernodeconfigs/status
  validations:
  - expression: dyn(object).?spec.?pools.or(dyn(object).?spec.?spec.?pools).orValue([]).all(p, has(p.claims))
    message: >-
      the CRD is not the network driver's, so this write would drop the pools' restrictions; repair it with:
      helm upgrade {{ .Release.Name }} CHART -n {{ .Release.Namespace }} --reset-then-reuse-values
      --set {{ if .Cilium }}networkDriver.{{ end }}crds.networkDriver=true --take-ownership --server-side=true --force-conflicts
      (with Helm 3, omit the last two flags)
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-configs
  labels:
    {{- $labels | nindent 4 }}
spec:
  policyName: cilium-network-driver-configs
  validationActions: [Deny]
{{- end }}
