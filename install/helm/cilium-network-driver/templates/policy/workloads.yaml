{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if and (include "network-driver.enabled" .) (dig "fixedAddresses" true .Values.admissionPolicies) }}
---
# Only one pod can have a fixed address, but a rolling update starts the new pod before it stops the old one.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-fixed-addresses
  labels:
    {{- include "network-driver.labels" . | nindent 4 }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [apps]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [deployments]
  matchConditions:
  - name: has-fixed-address
    expression: >-
      object.spec.template.?metadata.?annotations.orValue({}).exists(key, value, value != '' &&
      key.matches('(?i)[.]networkdriver[.]cilium[.]io/(address|mac)$'))
  validations:
  - expression: >-
      object.spec.strategy.type == 'Recreate' || string(object.spec.strategy.rollingUpdate.maxSurge) in ['0', '0%']
    message: >-
      the pods have a fixed address, which the old pod still holds during a rolling update; set spec.strategy.type to
      Recreate, and remove spec.strategy.rollingUpdate
  - expression: object.spec.replicas <= 1
    message: the pods have a fixed address, which only one of them can hold; set spec.replicas to 1
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-fixed-addresses
  labels:
    {{- include "network-driver.labels" . | nindent 4 }}
spec:
  policyName: cilium-network-driver-fixed-addresses
  validationActions: [Warn]
{{- end }}
{{- if and (include "network-driver.enabled" .) (dig "nodeName" true .Values.admissionPolicies) }}
{{- /*
Only the scheduler creates the claim for a limit, and kubelet ignores a limit that its node does not advertise. The first
policy knows the driver's own names, also before their class exists. The others get each DeviceClass as a parameter. A
converted class has the name of a device plugin's resource, which still serves such a pod until Multus is replaced.
Each parameter costs every pod of the cluster CPU time, so a label excludes the classes that the first policy covers.
*/}}
{{- $skip := "networkdriver.cilium.io/skip-limit-check" }}
{{- $converted := "'networkdriver.cilium.io/nad-device' in params.metadata.?annotations.orValue({})" }}
{{- $policies := list
  (dict "name" "node-name" "action" "Deny")
  (dict "name" "node-name-classes" "action" "Deny" "classes" (printf "!(%s)" $converted))
  (dict "name" "node-name-converted" "action" (ternary "Warn" "Deny" (empty (.Values.multusAnnotations).enabled)) "classes" $converted) }}
{{- range $policies }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-{{ .name }}
  labels:
    {{- include "network-driver.labels" $ | nindent 4 }}
spec:
  failurePolicy: Ignore
  {{- if .classes }}
  paramKind: {apiVersion: resource.k8s.io/v1, kind: DeviceClass}
  {{- end }}
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
  matchConditions:
  # A static pod runs even if its mirror pod is refused.
  - name: bypasses-scheduler
    expression: >-
      object.spec.?nodeName.orValue('') != '' &&
      !('kubernetes.io/config.mirror' in object.metadata.?annotations.orValue({}))
  # The API server evaluates every match condition for every pod, but a variable only when it is needed.
  variables:
  {{- if .classes }}
  - name: classOfDriver
    expression: >-
      {{ .classes }} &&
      {{ include "network-driver.celDriverNames" $ }}.exists(driver,
      params.spec.?config.orValue([]).exists(c, c.?opaque.?driver.orValue('') == driver) ||
      params.spec.?selectors.orValue([]).exists(s, s.?cel.?expression.orValue('').matches(
      'device[.]driver *== *.' + driver.replace('.', '[.]') + '[^-.a-z0-9]')))
  {{- end }}
  - name: requestsNetwork
    expression: >-
      (object.spec.containers + object.spec.?initContainers.orValue([])).exists(c,
      dyn(c).?resources.?limits.orValue({}).exists(name, count, string(count) != '0' &&
      {{- if .classes }}
      (name == params.spec.?extendedResourceName.orValue('') ||
      name == 'deviceclass.resource.kubernetes.io/' + params.metadata.name)))
      {{- else }}
      (name.startsWith('networkdriver.cilium.io/') ||
      name.startsWith('deviceclass.resource.kubernetes.io/') && name.endsWith('.networkdriver.cilium.io'))))
      {{- end }}
  validations:
  - expression: "!variables.requestsNetwork{{ if .classes }} || !variables.classOfDriver{{ end }}"
    reason: Invalid
    messageExpression: >-
      'a pod with nodeName bypasses the scheduler, so it would run without the network in its limits; ' +
      'replace nodeName with nodeSelector: {kubernetes.io/hostname: ' + object.spec.nodeName + '}'
      {{- if .classes }} +
      '; if a device plugin serves the limit, give its DeviceClass the label {{ $skip }}=true'
      {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-{{ .name }}
  labels:
    {{- include "network-driver.labels" $ | nindent 4 }}
spec:
  policyName: cilium-network-driver-{{ .name }}
  {{- if .classes }}
  paramRef:
    selector:
      matchExpressions: [{key: {{ $skip }}, operator: NotIn, values: ["true"]}]
    parameterNotFoundAction: Allow
  {{- end }}
  validationActions: [{{ .action }}]
{{- end }}
---
# A static pod runs even if its mirror pod is refused, so this policy only warns. Kubelet logs the warning.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-static-pods
  labels:
    {{- include "network-driver.labels" $ | nindent 4 }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
  matchConditions:
  - name: is-mirror-pod
    expression: "'kubernetes.io/config.mirror' in object.metadata.?annotations.orValue({})"
  validations:
  - expression: >-
      {{- if (.Values.multusAnnotations).enabled }}
      !('k8s.v1.cni.cncf.io/networks' in object.metadata.annotations) &&
      {{- end }}
      !(object.spec.containers + object.spec.?initContainers.orValue([])).exists(c,
      dyn(c).?resources.?limits.orValue({}).exists(name, name.startsWith('networkdriver.cilium.io/')))
    message: a static pod cannot have a claim, so it runs without its second network; make it a DaemonSet
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-static-pods
  labels:
    {{- include "network-driver.labels" $ | nindent 4 }}
spec:
  policyName: cilium-network-driver-static-pods
  validationActions: [Warn]
---
# A copy of a generated class keeps the label, also if it gets other names.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-node-name-skipped
  labels:
    {{- include "network-driver.labels" . | nindent 4 }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [resource.k8s.io]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [deviceclasses]
  validations:
  - expression: >-
      object.metadata.?labels[?'{{ $skip }}'].orValue('') != 'true' ||
      object.metadata.name.endsWith('.networkdriver.cilium.io') &&
      object.spec.?extendedResourceName.orValue('networkdriver.cilium.io/').startsWith('networkdriver.cilium.io/')
    message: >-
      a pod with nodeName and this class's limit will run without the network; unless a device plugin serves the limit,
      remove the label {{ $skip }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-node-name-skipped
  labels:
    {{- include "network-driver.labels" . | nindent 4 }}
spec:
  policyName: cilium-network-driver-node-name-skipped
  validationActions: [Warn]
{{- end }}
