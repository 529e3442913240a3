# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# k0s. Source: docs/configuration.md in k0sproject/k0s. Change the path if you start k0s with another --data-dir or
# --kubelet-root-dir.
# k0s 1.34 and 1.35 have containerd 1.7, in which NRI and CDI are off. Enable both in a file in /etc/k0s/containerd.d,
# as Documentation/installation/requirements.md shows.
agent:
  kubeletRootDir: /var/lib/k0s/kubelet
