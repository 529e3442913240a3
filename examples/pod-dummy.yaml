# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: nothing.
#
# A pod with a dummy interface named net1.
apiVersion: v1
kind: Pod
metadata:
  name: dummy
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: net
    resourceClaimTemplateName: dummy
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sh, -c, "ip link show net1; exec sleep 1000000"]
    resources:
      claims:
      - name: net
