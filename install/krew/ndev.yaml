# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of Cilium

# The Krew manifest of the ndev plugin. `make kubectl-ndev` fills in the version and the checksums.
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: ndev
spec:
  version: VERSION
  homepage: https://github.com/cilium/networkdriver
  shortDescription: Show SR-IOV and other network devices and their pods
  description: |
    Lists the devices of the Cilium Network Driver on all nodes, with their
    pool, claim, pod, interface, network and health. For a pod, it shows the
    requested and allocated devices, what is missing, and how to fix it. It
    reads only from the API server and needs no access to nodes.
  caveats: |
    Listing the whole cluster requires the ClusterRole
    cilium-network-driver-viewer, which the driver's Helm chart creates.
  platforms:
  - selector:
      matchLabels: {os: linux, arch: amd64}
    uri: https://github.com/cilium/networkdriver/releases/download/VERSION/kubectl-ndev-linux-amd64.tar.gz
    sha256: SHA256-linux-amd64
    bin: kubectl-ndev
  - selector:
      matchLabels: {os: linux, arch: arm64}
    uri: https://github.com/cilium/networkdriver/releases/download/VERSION/kubectl-ndev-linux-arm64.tar.gz
    sha256: SHA256-linux-arm64
    bin: kubectl-ndev
