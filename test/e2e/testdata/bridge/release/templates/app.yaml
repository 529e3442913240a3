# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: app}
spec:
  config: |
    {"cniVersion": "1.0.0", "type": "bridge", "bridge": "br0", "vlan": {{ .Values.vlan }}, "macspoofchk": true,
     "ipam": {"type": "static", "addresses": [{"address": "{{ .Values.address }}/24"}]}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: app}
spec:
  selector: {matchLabels: {app: app}}
  template:
    metadata:
      labels: {app: app, vlan: "{{ .Values.vlan }}"}
      annotations: {k8s.v1.cni.cncf.io/networks: app}
    spec:
      nodeSelector: {kubernetes.io/hostname: node1}
      terminationGracePeriodSeconds: 1
      containers:
      - {name: app, image: "docker.io/library/busybox:1.37", command: [sleep, "1000000"]}
