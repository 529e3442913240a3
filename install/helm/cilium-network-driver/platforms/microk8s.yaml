# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# MicroK8s. Source: kubelet and containerd-template.toml in microk8s-resources/default-args of canonical/microk8s.
# With containerd 1.7, enable NRI and CDI in /var/snap/microk8s/current/args/containerd-template.toml.
agent:
  kubeletRootDir: /var/snap/microk8s/common/var/lib/kubelet
amdHostDevice:
  cniBinDir: /var/snap/microk8s/current/opt/cni/bin
