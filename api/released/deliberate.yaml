# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of Cilium

# Intended incompatible changes to the CRDs. The test in tools/crdcompat prints the fields of each entry:
# - from: v0.2.0                # the last release before the change
#   crd: ciliumnetworkdrivernetworks.cilium.io
#   version: v2alpha1
#   field: spec.vlan
#   what: the field was removed
#   reason: why the change is needed, and what users have to do
