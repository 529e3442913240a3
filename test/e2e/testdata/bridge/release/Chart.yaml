# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

apiVersion: v2
name: release
description: A workload that is written for Multus and brings its own network.
version: 1.0.0
