# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the template's name (storage), which is that of your network.
#
# A web server and a client on the network that "kubectl ndev create storage" has created.
apiVersion: v1
kind: Pod
metadata:
  name: server
  labels: {role: server}
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - {name: storage, resourceClaimTemplateName: storage}
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    command: [sh, -c, "echo Hello from server > /tmp/index.html && exec busybox httpd -f -p 8080 -h /tmp"]
    resources:
      claims: [{name: storage}]
---
apiVersion: v1
kind: Pod
metadata:
  name: client
  labels: {role: client}
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - {name: storage, resourceClaimTemplateName: storage}
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    command: [sleep, "1000000"]
    resources:
      claims: [{name: storage}]
