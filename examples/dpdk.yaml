# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the VLAN and the subnet. For a real workload, also replace the image and command, and add hugepages.
#
# An unprivileged pod with a VF that is bound to vfio-pci. The VF's PCI address is in $PCIDEVICE_NIC_NET. Its addresses,
# routes, MTU and MAC address are in /var/run/kubernetes.io/dra-device-attributes.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: userplane
spec:
  namespaceSelector: {}
  pools: [sriov-pool]   # without that pool, write device: {sriov: {ifName: ens1f0, vfCount: 4}} instead
  deviceClass: {driver: vfio-pci}
  vlan: 200
  subnets: [{cidr: 10.20.0.0/24}]
---
apiVersion: v1
kind: Pod
metadata:
  name: dpdk
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: nic
    resourceClaimTemplateName: userplane
  containers:
  - name: app
    image: docker.io/library/busybox:1.37
    command: [sleep, "1000000"]
    securityContext:
      runAsUser: 1000
      runAsGroup: 1000
      allowPrivilegeEscalation: false
      capabilities:
        drop: [ALL]
    resources:
      claims:
      - name: nic
