# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# The agents write an address object for each pod of this network.
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: lan, namespace: default}
spec:
  config: '{"type": "macvlan", "master": "ens1f0", "ipam": {"type": "whereabouts", "range": "10.77.13.0/24"}}'
