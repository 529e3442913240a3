apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: viewer}
roleRef: {kind: ClusterRole, name: cilium-network-driver-viewer}
subjects: [{kind: User, name: viewer}]
---
{apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: runsc}, handler: runsc}
---
{apiVersion: v1, kind: Secret, metadata: {name: cilium-network-driver-multus, namespace: kube-system}}
---
apiVersion: v1
kind: Service
metadata: {name: cilium-network-driver-multus, namespace: kube-system}
spec: {type: ExternalName, externalName: 127.0.0.1}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: cilium-network-driver-multus}
webhooks:
- name: multus-claims.networkdriver.cilium.io
  admissionReviewVersions: [v1]
  sideEffects: NoneOnDryRun
  failurePolicy: Ignore
  objectSelector: {matchLabels: {webhook: enabled}}
  rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  clientConfig: {service: {name: cilium-network-driver-multus, namespace: kube-system, port: 9443}}
- name: multus-annotations.networkdriver.cilium.io
  admissionReviewVersions: [v1]
  sideEffects: None
  objectSelector: {matchLabels: {webhook: enabled}}
  rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  clientConfig: {service: {name: cilium-network-driver-multus, namespace: kube-system, path: /pods, port: 9443}}
