# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# RKE2 uses the default paths. Source: the values of its chart rke2-multus. With a CIS profile, install into
# kube-system, which is exempt from the restricted Pod Security level.
amdHostDevice:
  cniBinDir: /opt/cni/bin
