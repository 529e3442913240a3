# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# EKS with an overlay network, such as Cilium's tunnel mode. The control plane cannot reach such pods, so the webhook
# for Multus annotations must listen on a node. The nodes' security group must admit the control plane to
# multusAnnotations.port, and no other webhook on the nodes may use that port. EKS needs no other value.
operator:
  hostNetwork: true
  # Cilium's operator has the default ports.
  healthPort: 9974
  prometheus:
    port: 9973
