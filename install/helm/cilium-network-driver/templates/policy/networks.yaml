{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}
{{- if and (include "network-driver.enabled" .) (dig "configs" true .Values.admissionPolicies) }}
---
# Running pods keep their settings and stay ready, so nothing else shows that a change has split their network.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-network-changes
  labels:
    {{- include "network-driver.labels" . | nindent 4 }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [cilium.io]
      apiVersions: [v2alpha1]
      operations: [UPDATE]
      resources: [ciliumnetworkdrivernetworks]
  matchConditions:
  # The status counts only the pods that have an address from a subnet.
  - name: may-be-in-use
    expression: >-
      oldObject.?status.?claims.orValue(0) > 0 || oldObject.?status.?usedAddresses.orValue(0) > 0 ||
      size(oldObject.spec.?subnets.orValue([])) == 0
  variables:
  - name: old
    expression: dyn(oldObject.spec)
  - name: next
    expression: dyn(object.spec)
  - name: devices
    expression: >-
      [variables.old, variables.next].map(s, !has(s.device) ? '' :
      (['macvlan', 'ipvlan', 'bridge', 'sriov', 'nic'].filter(kind, s.device[?kind].hasValue()).
      map(kind, kind + ' ' + s.device[kind].?ifName.orValue('')) + ['macvlan default'])[0])
  - name: changed
    expression: >-
      (variables.old.?vlan.orValue(0) == variables.next.?vlan.orValue(0) &&
      variables.old.?vlanProtocol.orValue('802.1Q') == variables.next.?vlanProtocol.orValue('802.1Q') ? [] : ['VLAN']) +
      (variables.old.?rails.orValue([]).all(a, variables.next.?rails.orValue([]).exists(b, a.pool == b.pool &&
      a.?vlan.orValue(0) == b.?vlan.orValue(0))) ? [] : ['rail']) +
      (variables.old.?mtu.orValue(0) == variables.next.?mtu.orValue(0) ? [] : ['MTU']) +
      (variables.old.?subnets.orValue([]).all(a, variables.next.?subnets.orValue([]).exists(b, a.cidr == b.cidr)) ?
      [] : ['subnet']) +
      (variables.old.?pools.orValue([]).all(p, p in variables.next.?pools.orValue([])) ? [] : ['pool']) +
      (variables.devices[0] in ['', variables.devices[1]] ? [] : ['device'])
  validations:
  - expression: size(variables.changed) == 0
    messageExpression: >-
      'this is only a warning, and the change is accepted: any running pods keep their ' +
      variables.changed.join(' and ') + ', so they may not reach new pods; ' +
      '"kubectl ndev describe ' + object.metadata.name + ' -A" lists them, and says which could not start again'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-network-changes
  labels:
    {{- include "network-driver.labels" . | nindent 4 }}
spec:
  policyName: cilium-network-driver-network-changes
  validationActions: [Warn]
---
# A deletion must not be blocked, because a GitOps tool prunes a network together with its pods.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-network-deletions
  labels:
    {{- include "network-driver.labels" . | nindent 4 }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [cilium.io]
      apiVersions: [v2alpha1]
      operations: [DELETE]
      resources: [ciliumnetworkdrivernetworks]
  validations:
  # The status counts only the pods that have an address from a subnet.
  - expression: oldObject.?status.?claims.orValue(0) == 0 && size(oldObject.spec.?subnets.orValue([])) > 0
    messageExpression: >-
      'this is only a warning, and the network is deleted: any running pods keep their devices, but cannot start ' +
      'again until you create the network ' + oldObject.metadata.name + ' again; "kubectl ndev status" names them'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-network-deletions
  labels:
    {{- include "network-driver.labels" . | nindent 4 }}
spec:
  policyName: cilium-network-driver-network-deletions
  validationActions: [Warn]
{{- end }}
