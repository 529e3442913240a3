# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of Cilium

# Adapt: the parent NIC (ens1f0), and the subnet if 10.77.12.0/24 is in use on its network.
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
      "master": "ens1f0",
      "ipam": {"type": "static", "routes": [{"dst": "172.20.0.0/16", "gw": "10.77.12.1"}]}
    }
