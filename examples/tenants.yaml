# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: nothing. Create the namespaces and the networks first (Documentation/security/tenants.md).
#
# Two tenants, each with a web server and a client. Their networks use the same subnet in different VLANs.
apiVersion: v1
kind: Pod
metadata:
  name: server
  namespace: tenant-red
  annotations: {red.networkdriver.cilium.io/address: 10.80.0.10}
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - {name: red, resourceClaimTemplateName: red}
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    command: [sh, -c, "echo Hello from server > /tmp/index.html && exec busybox httpd -f -p 8080 -h /tmp"]
    resources:
      claims: [{name: red}]
---
apiVersion: v1
kind: Pod
metadata:
  name: client
  namespace: tenant-red
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - {name: red, resourceClaimTemplateName: red}
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    command: [sleep, "1000000"]
    resources:
      claims: [{name: red}]
---
apiVersion: v1
kind: Pod
metadata:
  name: server
  namespace: tenant-blue
  annotations: {blue.networkdriver.cilium.io/address: 10.80.0.20}
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - {name: blue, resourceClaimTemplateName: blue}
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    command: [sh, -c, "echo Hello from server > /tmp/index.html && exec busybox httpd -f -p 8080 -h /tmp"]
    resources:
      claims: [{name: blue}]
---
apiVersion: v1
kind: Pod
metadata:
  name: client
  namespace: tenant-blue
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - {name: blue, resourceClaimTemplateName: blue}
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    command: [sleep, "1000000"]
    resources:
      claims: [{name: blue}]
