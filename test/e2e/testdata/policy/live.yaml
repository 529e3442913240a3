# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: live}
spec:
  config: |
    {"type": "bridge", "bridge": "br-pods", "ipam": {
      "type": "whereabouts", "range": "10.77.52.0/24", "range_start": "10.77.52.5", "range_end": "10.77.52.5"}}
