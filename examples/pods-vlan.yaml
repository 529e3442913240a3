# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: nothing.
#
# app-a and app-b reach each other in VLAN 1001, and app-c in VLAN 1002 reaches neither. The claims have no addresses,
# so each pod sets its own and needs NET_ADMIN for that.
apiVersion: v1
kind: Pod
metadata:
  name: app-a
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: sriov-vlan1001
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sh, -c, "ip address add 192.0.2.1/24 dev sriov0 && exec sleep 1000000"]
    securityContext:
      capabilities:
        add: [NET_ADMIN]
    resources:
      claims:
      - name: net
---
apiVersion: v1
kind: Pod
metadata:
  name: app-b
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: sriov-vlan1001
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sh, -c, "ip address add 192.0.2.2/24 dev sriov0 && exec sleep 1000000"]
    securityContext:
      capabilities:
        add: [NET_ADMIN]
    resources:
      claims:
      - name: net
---
apiVersion: v1
kind: Pod
metadata:
  name: app-c
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: sriov-vlan1002
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sh, -c, "ip address add 192.0.2.3/24 dev sriov0 && exec sleep 1000000"]
    securityContext:
      capabilities:
        add: [NET_ADMIN]
    resources:
      claims:
      - name: net
