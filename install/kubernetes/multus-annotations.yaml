# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Optional: the webhook for Multus annotations. Start the operator with --network-driver-webhook-port=9443, and adapt
# the Service's selector to its pods.
---
# The operator sets the CA bundle, and a secret path in the webhooks that have none.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: cilium-network-driver-multus
webhooks:
- name: multus-claims.networkdriver.cilium.io
  admissionReviewVersions: [v1]
  sideEffects: NoneOnDryRun
  # The error of a failed call would show the secret path to the pod's author. The next webhook refuses such a pod.
  failurePolicy: Ignore
  matchConditions:
  # Multus also ignores the annotations of a pod on the host network. A pod that has the webhook's claims without the
  # annotation is a copy of another pod, and must lose them.
  - name: has-networks
    expression: >-
      !object.spec.?hostNetwork.orValue(false) &&
        ['k8s.v1.cni.cncf.io/networks', 'v1.multus-cni.io/default-network'].exists(key,
          object.metadata.?annotations[?key].orValue('').trim() != '') ||
      object.spec.?resourceClaims.orValue([]).exists(entry, entry.name.matches('^multus-net[0-9]+$') &&
        entry.?resourceClaimTemplateName.orValue('').matches('^multus-[0-9a-f]{16}$'))
  # A static pod cannot have claims, and its mirror pod would be refused for them.
  - name: is-no-mirror-pod
    expression: "!('kubernetes.io/config.mirror' in object.metadata.?annotations.orValue({}))"
  # Sidecars that other webhooks add must list the claims too.
  reinvocationPolicy: IfNeeded
  rules:
  - apiGroups: [""]
    apiVersions: [v1]
    operations: [CREATE]
    resources: [pods]
  clientConfig:
    service:
      name: cilium-network-driver-multus
      namespace: kube-system
- name: multus-annotations.networkdriver.cilium.io
  admissionReviewVersions: [v1]
  sideEffects: None
  # A pod must not start without its networks. The conditions keep an outage from affecting any other pod.
  failurePolicy: Fail
  matchConditions:
  - name: has-networks
    expression: >-
      !object.spec.?hostNetwork.orValue(false) &&
        ['k8s.v1.cni.cncf.io/networks', 'v1.multus-cni.io/default-network'].exists(key,
          object.metadata.?annotations[?key].orValue('').trim() != '') ||
      object.spec.?resourceClaims.orValue([]).exists(entry, entry.name.matches('^multus-net[0-9]+$') &&
        entry.?resourceClaimTemplateName.orValue('').matches('^multus-[0-9a-f]{16}$'))
  # A static pod cannot have claims, and its mirror pod would be refused for them.
  - name: is-no-mirror-pod
    expression: "!('kubernetes.io/config.mirror' in object.metadata.?annotations.orValue({}))"
  reinvocationPolicy: IfNeeded
  rules:
  - apiGroups: [""]
    apiVersions: [v1]
    operations: [CREATE]
    resources: [pods]
  clientConfig:
    service:
      name: cilium-network-driver-multus
      namespace: kube-system
      path: /pods
# Applying a pod's manifest again would restore the fields that the first webhook has changed. This
# webhook also keeps the record of a pod's admitted networks.
- name: multus-updates.networkdriver.cilium.io
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Ignore
  timeoutSeconds: 3
  objectSelector:
    matchLabels: {networkdriver.cilium.io/multus-annotation: "true"}
  matchConditions:
  - name: changes-spec-or-networks
    expression: >-
      object.spec != oldObject.spec ||
      ['k8s.v1.cni.cncf.io/networks', 'networkdriver.cilium.io/admitted-networks'].exists(key,
        object.metadata.?annotations[?key] != oldObject.metadata.?annotations[?key])
  rules:
  - apiGroups: [""]
    apiVersions: [v1]
    operations: [UPDATE]
    resources: [pods]
  clientConfig:
    service:
      name: cilium-network-driver-multus
      namespace: kube-system
---
apiVersion: v1
kind: Service
metadata:
  name: cilium-network-driver-multus
  namespace: kube-system
spec:
  selector:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: network-driver
    app.kubernetes.io/component: operator
  ports:
  - name: webhook
    port: 443
    targetPort: 9443
---
# The operator writes the webhook's certificate here, and so needs no permission to create Secrets.
apiVersion: v1
kind: Secret
metadata:
  name: cilium-network-driver-multus
  namespace: kube-system
type: Opaque
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-multus
rules:
- apiGroups: [""]
  resources: [pods, namespaces]
  verbs: [list, watch]
# The operator writes the network-status annotation through this subresource, which cannot change a pod's spec.
- apiGroups: [""]
  resources: [pods/status]
  verbs: [patch]
- apiGroups: [resource.k8s.io]
  resources: [deviceclasses, resourceclaims, resourceslices]
  verbs: [list, watch]
# The operator allocates shared parents for pods that name their node.
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims, resourceclaims/status, resourceclaims/binding]
  verbs: [patch]
- apiGroups: [resource.k8s.io]
  resources: [devicetaintrules]
  verbs: [list]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaimtemplates]
  verbs: [list, watch, create, delete]
# The webhook reads a guest's MAC addresses, and whether it has the pod network.
- apiGroups: [kubevirt.io]
  resources: [virtualmachineinstances]
  verbs: [get]
# The operator detects whether Multus runs.
- apiGroups: [apps]
  resources: [daemonsets]
  verbs: [list, watch]
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations]
  resourceNames: [cilium-network-driver-multus]
  verbs: [get, update]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver-multus
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver-multus
subjects:
- kind: ServiceAccount
  name: cilium-network-driver-operator
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cilium-network-driver-multus
  namespace: kube-system
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [cilium-network-driver-multus]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cilium-network-driver-multus
  namespace: kube-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: cilium-network-driver-multus
subjects:
- kind: ServiceAccount
  name: cilium-network-driver-operator
  namespace: kube-system
