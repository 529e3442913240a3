# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

apiVersion: v1
kind: ConfigMap
metadata: {name: sriovdp-config}
data:
  config.json: |
    {"resourceList": [{"resourceName": "r", "selectors": {"pciAddresses": ["0000:03:00.1"]}}]}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: a, namespace: red}
spec:
  config: |
    {"type": "host-device", "pciBusID": "0000:03:00.1"}
---
apiVersion: v1
kind: Pod
metadata: {name: app, namespace: red}
spec: {containers: [{name: app, resources: {limits: {intel.com/r: 1}}}]}
