{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if and (include "network-driver.enabled" .) .Values.operator.enabled (dig "namespaces" true .Values.admissionPolicies) }}
---
# The scheduler allocates a device before the agent checks the claim, so a refused pod would hold that device. The
# operator writes the networks' selectors into one parameter, because each parameter costs every request CPU time. The
# agent still decides, so whatever this policy does not know passes.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-namespaces
  labels:
    {{- include "network-driver.labels" . | nindent 4 }}
spec:
  failurePolicy: Ignore
  paramKind: {apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverPeerSet}
  matchConstraints:
    resourceRules:
    - apiGroups: [resource.k8s.io]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [resourceclaims]
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
  variables:
  - name: spec
    expression: dyn(object).spec
  # These are lists of lists of class names. A limit stands for its class.
  - name: classes
    expression: >-
      has(variables.spec.containers) ?
      (variables.spec.containers + variables.spec.?initContainers.orValue([])).map(c, c.?resources.?limits.orValue({})).
        map(limits, limits.filter(name, name.contains('networkdriver.cilium.io') && string(limits[name]) != '0').
        map(name, name.startsWith('networkdriver.cilium.io/') ? name.split('/')[1] + '.networkdriver.cilium.io' :
        name.replace('deviceclass.resource.kubernetes.io/', ''))) :
      variables.spec.?devices.?requests.orValue([]).
        map(r, (has(r.exactly) ? [r.exactly] : r.?firstAvailable.orValue([])).map(one, one.deviceClassName))
  - name: labels
    expression: namespaceObject.metadata.?labels.orValue({})
  # The annotation CLASS/namespaces has terms of the form KEY:OPERATOR:VALUES, separated by spaces.
  - name: refused
    expression: >-
      variables.classes.map(classes, classes.filter(class,
        params.metadata.?annotations[?(class + '/namespaces')].orValue('').split(' ').exists(term, term != '' &&
        [term.split(':')].exists(t, (t[1] in ['In', 'Exists']) != (t[0] in variables.labels &&
        (t[1] in ['Exists', 'DoesNotExist'] || variables.labels[t[0]] in t[2].split(','))))))).
        filter(classes, size(classes) > 0)
  validations:
  - expression: size(variables.refused) == 0
    reason: Forbidden
    messageExpression: >-
      'as far as the operator has seen, namespace ' + namespaceObject.metadata.name + ' may not join network ' +
      variables.refused[0][0].split('.')[0] + '; if it has just been admitted, try again; otherwise request another ' +
      'network, or ask an administrator to let its namespaceSelector select this namespace'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-namespaces
  labels:
    {{- include "network-driver.labels" . | nindent 4 }}
spec:
  policyName: cilium-network-driver-namespaces
  # The API server resolves a selector in its cache. For a name that is not there, it would send a request for each pod.
  paramRef:
    selector:
      matchLabels: {networkdriver.cilium.io/parameter: namespace-selectors}
    parameterNotFoundAction: Allow
  validationActions: [Deny]
{{- end }}
