# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the VLAN, the subnet and the names of the PFs.
#
# An active-backup bond of two VFs on different PFs, written in two ways.
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata:
  name: redundant
spec:
  namespaceSelector: {}
  vlan: 1014
  subnets:
  - cidr: 10.77.14.0/24
---
# distinctAttribute needs the feature gate DRAConsumableCapacity.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: bond
spec:
  spec:
    devices:
      requests:
      - name: members
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 2
      constraints:
      - distinctAttribute: networkdriver.cilium.io/pfName
      config:
      - opaque:
          driver: networkdriver.cilium.io
          parameters:
            network: redundant
            podIfName: bond0
            bond: {mode: ActiveBackup}
---
# This form works on every version of Kubernetes.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: bond-by-pf
spec:
  spec:
    devices:
      requests:
      - name: left
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
          selectors:
          - cel:
              expression: device.attributes["networkdriver.cilium.io"].pfName == "ens1f0"
      - name: right
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
          selectors:
          - cel:
              expression: device.attributes["networkdriver.cilium.io"].pfName == "ens2f0"
      config:
      - opaque:
          driver: networkdriver.cilium.io
          parameters:
            network: redundant
            podIfName: bond0
            bond: {mode: ActiveBackup}
