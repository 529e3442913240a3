{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if and (include "network-driver.enabled" .) .Values.operator.enabled (dig "operator" true .Values.admissionPolicies) }}
{{- $labels := include "network-driver.componentLabels" (dict "root" . "component" "operator") }}
---
# The operator can name a network as the owner of anything, so this policy checks the content. The newest class gets an
# extended resource, even a GPU's, and a class or a template could hand out the devices of any driver.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-classes
  labels:
    {{- $labels | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [resource.k8s.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [deviceclasses, resourceclaimtemplates]
  matchConditions:
  - name: is-operator
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:{{ .Values.operator.serviceAccount.name }}'
  - name: is-of-network
    expression: object.metadata.?ownerReferences.orValue([]).exists(r, r.kind == 'CiliumNetworkDriverNetwork')
  variables:
  - name: isClass
    expression: request.resource.resource == 'deviceclasses'
  - name: network
    expression: object.metadata.ownerReferences.filter(r, r.kind == 'CiliumNetworkDriverNetwork')[0].name
  - name: class
    expression: variables.network + '.networkdriver.cilium.io'
  - name: spec
    expression: dyn(object).spec
  - name: configs
    expression: variables.spec.?config.orValue([])
  - name: selectors
    expression: variables.spec.?selectors.orValue([]).map(s, s.cel.expression)
  validations:
  - expression: >-
      object.metadata.name == (variables.isClass ? variables.class : variables.network)
    message: the network driver's operator may give a class or a template only the name that follows from its network
  - expression: >-
      !variables.isClass || !has(variables.spec.extendedResourceName) ||
        variables.spec.extendedResourceName == 'networkdriver.cilium.io/' + variables.network
    message: the network driver's operator may give a class only the limit of its network
  - expression: >-
      !variables.isClass || variables.configs.size() == 1 && variables.configs.all(c,
        c.opaque.driver in {{ include "network-driver.celDriverNames" . }} &&
        c.opaque.parameters.?network.orValue('') == variables.network &&
        c.opaque.parameters.all(name, name in ['network', 'podIfName', 'driver', 'rdma', 'clock']))
    message: >-
      the network driver's operator may give a class only the parameters of its network, for a driver in the Helm value
      driverNames
  # Each further term is joined with &&, so it can only narrow the first.
  - expression: >-
      !variables.isClass || variables.selectors.size() == 1 && variables.selectors.all(s,
        {{ include "network-driver.celDriverNames" . }}.exists(d, s.startsWith('device.driver == "' + d + '" &&\n')) &&
        s.matches(r'^device\.driver == "[-.\w]+"( &&\ndevice\.attributes\["[-.\w]+"\]\.(pool in \[("[-.\w]+"(, )?)+\]|\?\w+\.orValue\((false|""|device\.attributes\["[-.\w]+"\]\.\?deviceManager\.orValue\(""\) == "sr-iov")\)( [!=]= "[-\w]+")?))+$'))
    message: the network driver's operator may let a class select only the devices of a driver in the Helm value driverNames
  - expression: >-
      variables.isClass || variables.spec.?metadata.orValue({}).all(field, field == 'creationTimestamp') &&
        variables.spec.spec.?devices.orValue({}).all(field, field == 'requests') &&
        variables.spec.spec.?devices.?requests.orValue([]).all(r, has(r.exactly) &&
          r.exactly.deviceClassName == variables.class && r.exactly.?count.orValue(0) == 1 &&
          r.exactly.all(field, field in ['deviceClassName', 'allocationMode', 'count', 'selectors']))
    message: the network driver's operator may let a template request only single devices of its network's class
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-classes
  labels:
    {{- $labels | nindent 4 }}
spec:
  policyName: cilium-network-driver-classes
  validationActions: [Deny]
{{- end }}
