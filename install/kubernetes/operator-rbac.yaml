# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# The operator's permissions. It never deletes a ClusterConfig.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: cilium-network-driver-operator
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-operator
rules:
- apiGroups: [cilium.io]
  resources: [ciliumnodes]
  verbs: [list, watch]
# The operator finds the cluster's ranges, which second networks must leave to eth0.
- apiGroups: [networking.k8s.io]
  resources: [servicecidrs]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  resourceNames: [kubernetes]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [cilium-config]
  verbs: [list, watch]
- apiGroups: [crd.projectcalico.org]
  resources: [ippools, blockaffinities]
  verbs: [list, watch]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverclusterconfigs]
  verbs: [list, watch]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverclusterconfigs/status]
  verbs: [patch]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernodeconfigs]
  verbs: [get, list, watch, create, patch, delete]
# The operator reports AgentGone, because a missing agent cannot report that itself.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernodeconfigs/status]
  verbs: [patch]
# The operator writes the status of networks. It releases the addresses of removed nodes and expires retained ones.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernetworks]
  verbs: [list, watch]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernetworks/status]
  verbs: [patch]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriveraddresses]
  verbs: [list, watch, patch, delete]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverprefixsets]
  verbs: [list, watch, create, update, delete]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverprefixsets/status]
  verbs: [update]
# The operator keeps the class and the claim templates of each network with deviceClass. The chart's admission policies
# limit their content.
- apiGroups: [resource.k8s.io]
  resources: [deviceclasses]
  verbs: [list, watch, create, update, delete]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaimtemplates]
  verbs: [list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch]
# Deleting a CRD deletes all its objects. The operator checks for that before it deletes any NodeConfig.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [ciliumnodes.cilium.io, ciliumnetworkdriverclusterconfigs.cilium.io]
  verbs: [get]
# The operator checks that the driver's CRDs have all fields. It selects them by label, which RBAC cannot express.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver-operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver-operator
subjects:
- kind: ServiceAccount
  name: cilium-network-driver-operator
  namespace: kube-system
---
# Events about cluster-scoped objects, such as ClusterConfigs and NodeConfigs, go to the default namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cilium-network-driver-operator-events
  namespace: default
rules:
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cilium-network-driver-operator-events
  namespace: default
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: cilium-network-driver-operator-events
subjects:
- kind: ServiceAccount
  name: cilium-network-driver-operator
  namespace: kube-system
---
# Leader election and its events. RBAC cannot limit the verb "create" to a name.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cilium-network-driver-operator
  namespace: kube-system
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [cilium-network-driver-operator]
  verbs: [get, update]
- apiGroups: ["", events.k8s.io]
  resources: [events]
  verbs: [create, patch]
# The operator watches the agent pods to detect nodes without an agent.
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cilium-network-driver-operator
  namespace: kube-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: cilium-network-driver-operator
subjects:
- kind: ServiceAccount
  name: cilium-network-driver-operator
  namespace: kube-system
---
# The operator's permissions for Services on a second network.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-services
rules:
- apiGroups: [""]
  resources: [services, pods]
  verbs: [list, watch]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch, create, update, delete]
# The operator allocates the address of a Service, and names the pod that may take it.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriveraddresses]
  verbs: [get, create]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriveraddresses/status]
  verbs: [update]
# Some clusters require this permission to make a Service the owner of an EndpointSlice.
- apiGroups: [""]
  resources: [services/finalizers]
  verbs: [update]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver-services
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver-services
subjects:
- kind: ServiceAccount
  name: cilium-network-driver-operator
  namespace: kube-system
---
# The operator uses these only where the CRD of MultiNetworkPolicy exists.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-policies-operator
rules:
- apiGroups: [k8s.cni.cncf.io]
  resources: [multi-networkpolicies]
  verbs: [list, watch]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverpeersets]
  verbs: [get, list, watch, create, update, delete]
- apiGroups: [""]
  resources: [pods, namespaces]
  verbs: [list, watch]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims]
  verbs: [list, watch]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver-policies-operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver-policies-operator
subjects:
- kind: ServiceAccount
  name: cilium-network-driver-operator
  namespace: kube-system
