# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# The Krew manifest of the ndev plugin. `make kubectl-ndev` fills in the address, the version and the checksums.
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: ndev
spec:
  version: VERSION
  homepage: PROJECT_URL
  shortDescription: Create and inspect additional networks for pods
  description: |
    Creates, changes and deletes the networks of the Cilium Network Driver on
    macvlan, SR-IOV and other devices. Shows which pod has which address and
    device, explains why a pod waits, and tests a network's wiring.
  caveats: |
    Listing the whole cluster requires the ClusterRole
    cilium-network-driver-viewer, which the driver's Helm chart creates.
    For tab completion, run:
      ln -s kubectl-ndev "${KREW_ROOT:-$HOME/.krew}/bin/kubectl_complete-ndev"
  platforms:
  - selector:
      matchLabels: {os: linux, arch: amd64}
    uri: PROJECT_URL/releases/download/VERSION/kubectl-ndev-linux-amd64.tar.gz
    sha256: SHA256-linux-amd64
    bin: kubectl-ndev
  - selector:
      matchLabels: {os: linux, arch: arm64}
    uri: PROJECT_URL/releases/download/VERSION/kubectl-ndev-linux-arm64.tar.gz
    sha256: SHA256-linux-arm64
    bin: kubectl-ndev
  - selector:
      matchLabels: {os: darwin, arch: amd64}
    uri: PROJECT_URL/releases/download/VERSION/kubectl-ndev-darwin-amd64.tar.gz
    sha256: SHA256-darwin-amd64
    bin: kubectl-ndev
  - selector:
      matchLabels: {os: darwin, arch: arm64}
    uri: PROJECT_URL/releases/download/VERSION/kubectl-ndev-darwin-arm64.tar.gz
    sha256: SHA256-darwin-arm64
    bin: kubectl-ndev
