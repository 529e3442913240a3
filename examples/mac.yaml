# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Adapt: the VLAN and the addresses.
#
# A VF with a chosen MAC address, for one pod at a time.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: fixed-mac
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
          allocationMode: ExactCount
          count: 1
      config:
      - opaque:
          driver: networkdriver.cilium.io
          parameters:
            vlan: 1001
            podIfName: net1
            mac: "02:00:5e:10:00:01"
            addresses: [10.77.1.20/24]
