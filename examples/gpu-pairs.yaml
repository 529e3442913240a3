# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: gpu.example.com to the DeviceClass of your GPU driver.
#
# Eight GPUs, each with the NIC below its PCIe root, on the rails of Documentation/guides/rdma-and-gpus.md.
# Each rail has a class, and the NICs come first, so that the scheduler finds a missing NIC before it tries
# combinations of GPUs.
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: rail0}
spec:
  selectors:
  - cel: {expression: 'device.driver == "networkdriver.cilium.io" && device.attributes[device.driver].pool == "rail0"'}
  config:
  - opaque: {driver: networkdriver.cilium.io, parameters: {network: fabric, rdma: true, rdmaEnv: true}}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: rail1}
spec:
  selectors:
  - cel: {expression: 'device.driver == "networkdriver.cilium.io" && device.attributes[device.driver].pool == "rail1"'}
  config:
  - opaque: {driver: networkdriver.cilium.io, parameters: {network: fabric, rdma: true, rdmaEnv: true}}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: rail2}
spec:
  selectors:
  - cel: {expression: 'device.driver == "networkdriver.cilium.io" && device.attributes[device.driver].pool == "rail2"'}
  config:
  - opaque: {driver: networkdriver.cilium.io, parameters: {network: fabric, rdma: true, rdmaEnv: true}}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: rail3}
spec:
  selectors:
  - cel: {expression: 'device.driver == "networkdriver.cilium.io" && device.attributes[device.driver].pool == "rail3"'}
  config:
  - opaque: {driver: networkdriver.cilium.io, parameters: {network: fabric, rdma: true, rdmaEnv: true}}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: rail4}
spec:
  selectors:
  - cel: {expression: 'device.driver == "networkdriver.cilium.io" && device.attributes[device.driver].pool == "rail4"'}
  config:
  - opaque: {driver: networkdriver.cilium.io, parameters: {network: fabric, rdma: true, rdmaEnv: true}}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: rail5}
spec:
  selectors:
  - cel: {expression: 'device.driver == "networkdriver.cilium.io" && device.attributes[device.driver].pool == "rail5"'}
  config:
  - opaque: {driver: networkdriver.cilium.io, parameters: {network: fabric, rdma: true, rdmaEnv: true}}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: rail6}
spec:
  selectors:
  - cel: {expression: 'device.driver == "networkdriver.cilium.io" && device.attributes[device.driver].pool == "rail6"'}
  config:
  - opaque: {driver: networkdriver.cilium.io, parameters: {network: fabric, rdma: true, rdmaEnv: true}}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: rail7}
spec:
  selectors:
  - cel: {expression: 'device.driver == "networkdriver.cilium.io" && device.attributes[device.driver].pool == "rail7"'}
  config:
  - opaque: {driver: networkdriver.cilium.io, parameters: {network: fabric, rdma: true, rdmaEnv: true}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: gpu-pairs}
spec:
  spec:
    devices:
      requests:
      - {name: nic0, exactly: {deviceClassName: rail0, allocationMode: ExactCount, count: 1}}
      - {name: nic1, exactly: {deviceClassName: rail1, allocationMode: ExactCount, count: 1}}
      - {name: nic2, exactly: {deviceClassName: rail2, allocationMode: ExactCount, count: 1}}
      - {name: nic3, exactly: {deviceClassName: rail3, allocationMode: ExactCount, count: 1}}
      - {name: nic4, exactly: {deviceClassName: rail4, allocationMode: ExactCount, count: 1}}
      - {name: nic5, exactly: {deviceClassName: rail5, allocationMode: ExactCount, count: 1}}
      - {name: nic6, exactly: {deviceClassName: rail6, allocationMode: ExactCount, count: 1}}
      - {name: nic7, exactly: {deviceClassName: rail7, allocationMode: ExactCount, count: 1}}
      - {name: gpu0, exactly: {deviceClassName: gpu.example.com, allocationMode: ExactCount, count: 1}}
      - {name: gpu1, exactly: {deviceClassName: gpu.example.com, allocationMode: ExactCount, count: 1}}
      - {name: gpu2, exactly: {deviceClassName: gpu.example.com, allocationMode: ExactCount, count: 1}}
      - {name: gpu3, exactly: {deviceClassName: gpu.example.com, allocationMode: ExactCount, count: 1}}
      - {name: gpu4, exactly: {deviceClassName: gpu.example.com, allocationMode: ExactCount, count: 1}}
      - {name: gpu5, exactly: {deviceClassName: gpu.example.com, allocationMode: ExactCount, count: 1}}
      - {name: gpu6, exactly: {deviceClassName: gpu.example.com, allocationMode: ExactCount, count: 1}}
      - {name: gpu7, exactly: {deviceClassName: gpu.example.com, allocationMode: ExactCount, count: 1}}
      constraints:
      - {requests: [nic0, gpu0], matchAttribute: resource.kubernetes.io/pcieRoot}
      - {requests: [nic1, gpu1], matchAttribute: resource.kubernetes.io/pcieRoot}
      - {requests: [nic2, gpu2], matchAttribute: resource.kubernetes.io/pcieRoot}
      - {requests: [nic3, gpu3], matchAttribute: resource.kubernetes.io/pcieRoot}
      - {requests: [nic4, gpu4], matchAttribute: resource.kubernetes.io/pcieRoot}
      - {requests: [nic5, gpu5], matchAttribute: resource.kubernetes.io/pcieRoot}
      - {requests: [nic6, gpu6], matchAttribute: resource.kubernetes.io/pcieRoot}
      - {requests: [nic7, gpu7], matchAttribute: resource.kubernetes.io/pcieRoot}
