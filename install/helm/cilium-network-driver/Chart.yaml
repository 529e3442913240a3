# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver
apiVersion: v2
name: cilium-network-driver
description: Gives pods real network devices through Dynamic Resource Allocation
type: application
# The next release. make release replaces both versions in the packaged chart.
version: 0.14.0-dev
# The default tag of the images. image.tag overrides it.
appVersion: 0.14.0-dev
# Kubernetes 1.34 is the first version that serves Dynamic Resource Allocation as resource.k8s.io/v1.
kubeVersion: ">=1.34.0-0"
keywords: [DRA, SR-IOV, networking, cilium]
