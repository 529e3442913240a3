# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# K3s. Source: "Multus and IPAM plugins" in the K3s documentation. Kubelet and containerd use the default paths.
amdHostDevice:
  cniBinDir: /var/lib/rancher/k3s/data/cni
