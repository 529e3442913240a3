#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver
#
# cilium.sh COMMAND: enable the driver inside the Cilium of the lab's cluster with that Helm command, give a pod a VF in
# a VLAN, and check the result in Cilium's StateDB.
set -euo pipefail
: "${KUBECONFIG:?must name the cluster of the demo; run make demo-cilium}"

run() {
  printf '\n$ %s\n' "$*" >&2
  "$@"
}
apply() { tee /dev/stderr | run kubectl apply -f -; }

# shellcheck disable=SC2086 # The command has no quotes.
run $1
run kubectl -n kube-system rollout status daemonset/cilium --timeout=10m

apply <<'END'
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNodeConfig
metadata:
  name: node1
spec:
  deviceManagerConfigs:
    sriov:
      enabled: true
      ifaces:
        - ifName: ens1f0
          vfCount: 4
  pools:
    - name: sriov-pool
      filter:
        deviceManagers: [sr-iov]
        pfNames: [ens1f0]
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: sriov-pool.networkdriver.cilium.io
spec:
  selectors:
  - cel:
      expression: >
        device.driver == "networkdriver.cilium.io" &&
        device.attributes["networkdriver.cilium.io"].pool == "sriov-pool"
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: sriov-claim
spec:
  spec:
    devices:
      requests:
      - name: net
        exactly:
          deviceClassName: sriov-pool.networkdriver.cilium.io
      config:
      - requests: [net]
        opaque:
          driver: networkdriver.cilium.io
          parameters:
            vlan: 1001
            podIfName: sriov0
---
apiVersion: v1
kind: Pod
metadata:
  name: app
spec:
  resourceClaims:
  - name: net
    resourceClaimTemplateName: sriov-claim
  containers:
  - name: app
    image: networkdriver.test/busybox:1
END
run kubectl wait --for=condition=Ready --timeout=10m pod/app
run kubectl get resourceslices
run kubectl exec app -- ip link show sriov0

state=$(run kubectl -n kube-system exec ds/cilium -c cilium-agent -- cilium-dbg statedb | run jq '{
  inventory: .["networkdriver-dra-devices"] | map({Name, Manager}),
  allocations: .["networkdriver-dra-allocations"] |
    map({DeviceName, Manager, Pool, PodUID, ClaimUID, Config})
}')
echo "$state"
jq -e --arg pod "$(kubectl get pod app -o 'jsonpath={.metadata.uid}')" '
  (.inventory | map(.Manager) == ["sr-iov", "sr-iov", "sr-iov", "sr-iov"]) and
  (.allocations | map([.Pool, .PodUID, .Config.vlan, .Config.podIfName]) == [["sriov-pool", $pod, 1001, "sriov0"]])' \
  <<<"$state" >/dev/null || {
  echo "StateDB must have four VFs, and one of them in VLAN 1001 for the pod app." >&2
  exit 1
}
