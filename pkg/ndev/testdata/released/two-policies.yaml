# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

apiVersion: sriovnetwork.openshift.io/v1
kind: SriovNetworkNodePolicy
metadata: {name: all}
spec: {resourceName: all, numVfs: 2, nicSelector: {rootDevices: ["0000:03:00.0", "0000:04:00.0"]}}
---
apiVersion: sriovnetwork.openshift.io/v1
kind: SriovNetworkNodePolicy
metadata: {name: one}
spec: {resourceName: one, numVfs: 4, nicSelector: {rootDevices: ["0000:03:00.0"]}}
---
apiVersion: v1
kind: Pod
metadata: {name: app, namespace: red}
spec: {containers: [{name: app, resources: {limits: {openshift.io/one: 1}}}]}
