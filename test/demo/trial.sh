#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver
#
# trial.sh [FLAG...]: install the driver in the cluster of $KUBECONFIG, whose nodes have its images, and ping between
# two pods. The flags go to "kubectl ndev create". $TRIAL_TAG is the images' tag, if it differs from the chart's.
set -euo pipefail
: "${KUBECONFIG:?must name the cluster of the trial; run make demo or make kind}"
cd "$(dirname "$0")/../.."
PATH=$PWD/bin:$PATH

run() {
  printf '\n$ %s\n' "$*"
  "$@"
}

# explain prints the driver's state after a failure, because the cluster may not outlast this script.
explain() {
  local driver=app.kubernetes.io/name=cilium-network-driver
  set +e
  run kubectl -n kube-system get pods -l $driver -o wide
  run kubectl get events -A --field-selector type=Warning
  run kubectl -n kube-system logs -l $driver --all-containers --prefix --ignore-errors --tail=50
}
trap 'status=$?; [ $status = 0 ] || explain; exit $status' EXIT

run helm upgrade --install network-driver ./install/helm/cilium-network-driver -n kube-system \
  --set networkDriver.enabled=true ${TRIAL_TAG:+"--set-string=image.tag=$TRIAL_TAG"}
run kubectl -n kube-system rollout status daemonset/cilium-network-driver --timeout=5m
run kubectl -n kube-system rollout status deployment/cilium-network-driver-operator --timeout=5m
run kubectl ndev create storage "$@" --subnet 10.1.0.0/24
run kubectl apply -f examples/pods-storage.yaml
if ! run kubectl wait --for=condition=Ready --timeout=5m pod/server pod/client; then
  for pod in server client; do run kubectl ndev pod $pod || true; done
  exit 1
fi
run kubectl ndev
run kubectl ndev describe storage
run kubectl exec client -- ip address show storage
server=$(kubectl get ndaddr -o jsonpath='{.items[?(@.spec.pod.name=="server")].spec.address}')
run kubectl exec client -- ping -c 3 "$server"
