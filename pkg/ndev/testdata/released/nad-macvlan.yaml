# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: add "master" to use another NIC than that of the default route.
#
# A network of Multus. "kubectl ndev convert -f" reads the file, so the cluster needs no CRD for it.
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: lan
spec:
  config: |
    {
      "cniVersion": "1.0.0",
      "type": "macvlan",
      "ipam": {"type": "dhcp"}
    }
