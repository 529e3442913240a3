# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

apiVersion: v1
kind: ConfigMap
metadata: {name: sriovdp-config}
data:
  config.json: |
    {"resourceList": [{"resourceName": "r", "selectors": {"vendors": ["8086"], "drivers": ["vfio-pci"]}}]}
---
apiVersion: v1
kind: Pod
metadata: {name: app, namespace: red}
spec: {containers: [{name: app, resources: {limits: {intel.com/r: 1}}}]}
