#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver
#
# kind.sh create | load ARCHIVE... | delete: the steps of "make kind" that call kind. The cluster has a kubeconfig file
# of its own, so the user's current context does not change.
set -euo pipefail
: "${KUBECONFIG:?must name a file for the cluster; run make kind}"
name=network-driver

fail() {
  echo "$1" >&2
  exit 1
}

for program in kind kubectl; do
  command -v $program >/dev/null ||
    fail "$program is not on the PATH. Install kind 0.31 or later, kubectl, and Docker or Podman."
done

case $1 in
create)
  command -v "${GO:-go}" >/dev/null || fail "Go is not on the PATH. Install Go 1.26, which builds the driver's images."
  mkdir -p "$(dirname "$KUBECONFIG")"
  clusters=$(kind get clusters)
  if grep -qx $name <<<"$clusters"; then
    kind export kubeconfig --name $name
  else
    kind create cluster --name $name --wait 5m
  fi
  versions=$(kubectl api-versions)
  grep -qx resource.k8s.io/v1 <<<"$versions" ||
    fail "The cluster is older than Kubernetes 1.34. Run make kind-down, and install kind 0.31 or later."
  if kubectl get nodes -o 'jsonpath={..kubeletVersion}' | grep -Eq 'v1\.34\.[01]([^0-9]|$)'; then
    echo "Warning: kubelet before 1.34.2 stops preparing claims after 30 idle minutes. Install kind 0.31 or later." >&2
  fi
  ;;
load)
  for archive in "${@:2}"; do kind load image-archive --name $name "$archive"; done
  ;;
delete)
  kind delete cluster --name $name
  ;;
*) fail "The step $1 is unknown; use create, load or delete." ;;
esac
