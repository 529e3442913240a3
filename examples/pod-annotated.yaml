# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of Cilium

# Adapt: the address, to the subnet of nad-macvlan.yaml.
#
# A pod that is written for Multus. The webhook gives it a claim.
apiVersion: v1
kind: Pod
metadata:
  name: annotated
  annotations:
    k8s.v1.cni.cncf.io/networks: '[{"name": "lan", "ips": ["10.77.12.5/24"]}]'
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    imagePullPolicy: IfNotPresent
    command: [sleep, "1000000"]
