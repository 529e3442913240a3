# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the network's name (lan).
#
# A pod that is written for Multus. The webhook gives it a claim.
apiVersion: v1
kind: Pod
metadata:
  name: annotated
  annotations:
    k8s.v1.cni.cncf.io/networks: lan
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sleep, "1000000"]
