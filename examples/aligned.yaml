# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the VLAN, and gpu.example.com to the DeviceClass of your GPU driver.
#
# A GPU and a VF below the same PCIe root. The GPU's driver must publish resource.kubernetes.io/pcieRoot.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: gpu-and-nic
spec:
  spec:
    devices:
      requests:
      - name: gpu
        exactly:
          deviceClassName: gpu.example.com
          allocationMode: ExactCount
          count: 1
      - name: nic
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      constraints:
      - requests: [gpu, nic]
        matchAttribute: resource.kubernetes.io/pcieRoot
      config:
      - requests: [nic]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            vlan: 1001
            podIfName: rail0
