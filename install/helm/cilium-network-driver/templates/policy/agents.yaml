{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if and (include "network-driver.enabled" .) .Values.admissionPolicies.agents }}
{{- $labels := include "network-driver.componentLabels" (dict "root" . "component" "agent") }}
---
# RBAC cannot distinguish the objects of different nodes. These policies limit an agent's writes to the node that its
# token is bound to, so that a stolen token cannot change the objects of other nodes.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-resourceslices
  labels:
    {{- $labels | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [resource.k8s.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources: [resourceslices]
  {{- include "network-driver.agentCondition" . }}
  variables:
  {{- include "network-driver.agentNode" . }}
  - name: sliceNode
    expression: variables.present.?spec.?nodeName.orValue('')
  validations:
  {{- include "network-driver.agentBound" . }}
  - expression: variables.node == '' || variables.sliceNode == variables.node
    messageExpression: '"spec.nodeName: the agent of node " + variables.node + " may not write the ResourceSlice of " + (variables.sliceNode == "" ? "no single node" : "node " + variables.sliceNode)'
  # The scheduler identifies devices by driver, pool and name. A slice in another node's pool would hide its devices.
  - expression: variables.node == '' || request.operation == 'DELETE' || object.spec.pool.name.startsWith(variables.node + '/')
    messageExpression: '"spec.pool.name: the agent of node " + variables.node + " may not write " + object.spec.pool.name + ", for the names of its pools begin with " + variables.node + "/"'
  - expression: variables.present.spec.driver in {{ include "network-driver.celDriverNames" . }}
    messageExpression: '"spec.driver: " + variables.present.spec.driver + " is not among the chart''s driverNames, which are {{ join ", " .Values.driverNames }}"'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-nodes
  labels:
    {{- $labels | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [cilium.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources:
      - ciliumnetworkdrivernodeconfigs
      - ciliumnetworkdrivernodeconfigs/status
      {{- if not .Cilium }}
      - ciliumnodes
      - ciliumnodes/status
      {{- end }}
  {{- include "network-driver.agentCondition" . }}
  variables:
  {{- include "network-driver.agentNode" . }}
  validations:
  {{- include "network-driver.agentBound" . }}
  - expression: variables.node == '' || variables.present.metadata.name == variables.node
    messageExpression: '"metadata.name: the agent of node " + variables.node + " may not write the " + request.kind.kind + " of node " + variables.present.metadata.name'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-addresses
  labels:
    {{- $labels | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [cilium.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources: [ciliumnetworkdriveraddresses, ciliumnetworkdriverguidblocks, ciliumnetworkdriverprefixsets]
  {{- include "network-driver.agentCondition" . }}
  variables:
  {{- include "network-driver.agentNode" . }}
  # The nodes that use an address before and after the request. A virtual machine's address has two during a migration.
  - name: before
    expression: >-
      oldObject == null || oldObject.spec.?state.orValue('') == 'Released' ? [] :
      [oldObject.spec.node] + (has(oldObject.spec.secondUser) ? [oldObject.spec.secondUser.node] : [])
  - name: after
    expression: >-
      object == null ? [] : [object.spec.node] + (has(object.spec.secondUser) ? [object.spec.secondUser.node] : [])
  - name: others
    expression: variables.before.filter(n, n != variables.node)
  validations:
  {{- include "network-driver.agentBound" . }}
  - expression: '[object, oldObject].all(o, o == null || !has(o.spec.service))'
    message: "spec.service: only the operator allocates and releases the address of a Service"
  # An agent may take over a Released address, and add or remove its own node. The CRD keeps the other user unchanged.
  - expression: >-
      variables.node == '' || has(variables.present.spec.service) || variables.after.filter(n, n != variables.node) == variables.others &&
      (variables.node in variables.before + variables.after || variables.present.spec.node == variables.node) &&
      (variables.others.size() == 0 || object.metadata.?labels == oldObject.metadata.?labels &&
      object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences &&
      object.metadata.?finalizers == oldObject.metadata.?finalizers)
    messageExpression: '"spec.node: the agent of node " + variables.node + " may not write " + (request.kind.kind.endsWith("Address") ? "an address" : "the prefixes") + " of node " + variables.present.spec.node'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-service-addresses
  labels:
    {{- $labels | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [cilium.io]
      apiVersions: ["*"]
      operations: [UPDATE]
      resources: [ciliumnetworkdriveraddresses/status]
  {{- include "network-driver.agentCondition" . }}
  variables:
  {{- include "network-driver.agentNode" . }}
  - name: before
    expression: oldObject.?status.orValue({})
  - name: after
    expression: object.?status.orValue({})
  - name: holder
    expression: variables.before.?holder.?node.orValue('')
  - name: isHolder
    expression: variables.holder == variables.node
  - name: isStandby
    expression: variables.before.?standby.?node.orValue('') == variables.node
  - name: takes
    expression: variables.isStandby && variables.after.?holder == variables.before.?standby && !has(variables.after.standby)
  # The fields that the request may change. A holder may also remove itself.
  - name: allowed
    expression: >-
      ['formerNodes'] + (variables.isHolder || variables.isStandby ? ['handshake', 'obstacle'] : []) +
      (variables.isHolder ? ['term'] : []) + (variables.isHolder && !has(variables.after.holder) ? ['holder'] : []) +
      (variables.takes ? ['holder', 'standby', 'term', 'leaveReason', 'unreportedMove'] : [])
  validations:
  {{- include "network-driver.agentBound" . }}
  - expression: >-
      variables.node == '' || [variables.before, variables.after].all(status, status.all(field,
        field in variables.allowed || variables.before[?field] == variables.after[?field]))
    messageExpression: '"status: the agent of node " + variables.node + " may only give a Service''s address up as its holder, or take it as its standby"'
  - expression: >-
      variables.after.?term.orValue(0) >= variables.before.?term.orValue(0) + (variables.takes ? 1 : 0)
    message: "status.term: must grow with each new holder"
  - expression: >-
      variables.node == '' ||
      variables.before.?formerNodes.orValue([]).all(n, n == variables.node || n in variables.after.?formerNodes.orValue([])) &&
      variables.after.?formerNodes.orValue([]).all(n,
        n in variables.before.?formerNodes.orValue([]) || variables.takes && n == variables.holder)
    messageExpression: '"status.formerNodes: the agent of node " + variables.node + " may only remove its own node, or add that of the holder which it replaces"'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-resourceclaims
  labels:
    {{- $labels | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [resource.k8s.io]
      apiVersions: ["*"]
      operations: [UPDATE]
      resources: [resourceclaims, resourceclaims/status]
  {{- include "network-driver.agentCondition" . }}
  variables:
  {{- include "network-driver.agentNode" . }}
  - name: oldDevices
    expression: oldObject.?status.?devices.orValue([])
  - name: newDevices
    expression: object.?status.?devices.orValue([])
  # The scheduler pins a claim with node-local devices to that node by name.
  - name: allocated
    expression: >-
      oldObject.?status.?allocation.?nodeSelector.?nodeSelectorTerms.orValue([]).size() == 1 &&
      oldObject.status.allocation.nodeSelector.nodeSelectorTerms[0].?matchFields.orValue([]).exists(f,
        f.key == 'metadata.name' && f.operator == 'In' && f.?values.orValue([]) == [variables.node])
  validations:
  {{- include "network-driver.agentBound" . }}
  # Removing an entry that already disappeared with the allocation changes nothing, so it is allowed.
  - expression: variables.node == '' || variables.allocated || variables.newDevices == variables.oldDevices
    messageExpression: '"status.devices: the claim is not allocated on node " + variables.node + ", whose agent may not write its status"'
  - expression: >-
      object.?spec == oldObject.?spec && object.?status.?allocation == oldObject.?status.?allocation &&
      object.?status.?reservedFor == oldObject.?status.?reservedFor
    message: the network driver's agent may change nothing of a claim but status.devices
  - expression: >-
      variables.newDevices.filter(d, !(d.driver in {{ include "network-driver.celDriverNames" . }})) ==
      variables.oldDevices.filter(d, !(d.driver in {{ include "network-driver.celDriverNames" . }}))
    message: 'status.devices: the network driver''s agent may change entries of these drivers only: {{ join ", " .Values.driverNames }}'
{{- range $name := list "resourceslices" "nodes" "addresses" "service-addresses" "resourceclaims" }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-{{ $name }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  policyName: cilium-network-driver-{{ $name }}
  validationActions: [Deny]
{{- end }}
{{- end }}
