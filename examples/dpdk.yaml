# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of Cilium

# Adapt: the VLAN. For a real workload, also replace the image and command, and add a hugepages-2Mi limit.
#
# An unprivileged pod with a VF that is bound to vfio-pci. The VF's PCI address is in $PCIDEVICE_NIC_VF.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: dpdk
spec:
  spec:
    devices:
      requests:
      - name: vf
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
      config:
      - opaque:
          driver: networkdriver.cilium.io
          parameters:
            driver: vfio-pci
            vlan: 1001
---
apiVersion: v1
kind: Pod
metadata:
  name: dpdk
spec:
  terminationGracePeriodSeconds: 1
  resourceClaims:
  - name: nic
    resourceClaimTemplateName: dpdk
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
