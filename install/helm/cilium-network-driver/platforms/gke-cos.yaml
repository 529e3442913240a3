# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# GKE with Container-Optimized OS. Source: "Disks and file system overview" in its documentation: /opt is read-only,
# most of /var and /home is mounted noexec, and /var/lib/google allows execution.
# Keep your pools off the NICs that GKE's managed DRANET publishes.
agent:
  gateHook:
    hostDir: /var/lib/google/cilium-network-driver
amdHostDevice:
  cniBinDir: /home/kubernetes/bin
# The default firewall rule of a private cluster admits the control plane only to the ports 443 and 10250 of pods.
multusAnnotations:
  port: 10250
