# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Talos Linux. Source: "Containerd" in the Talos documentation. Before Talos 1.14, enable NRI in the machine
# configuration as that page describes. Its /opt is writable, but /etc/cdi is not.
agent:
  cdiSpecDir: /run/cdi
