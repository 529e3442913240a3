# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: a, namespace: red}
spec:
  config: |
    {"type": "bridge", "bridge": "br0"}
---
apiVersion: kubevirt.io/v1
kind: VirtualMachineInstance
metadata: {name: vm, namespace: red}
spec:
  domain: {}
  networks:
  - name: a
     multus:
      networkName: a
