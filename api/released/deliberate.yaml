# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of Cilium

# What a release's CRDs break of the one before it, and why. The test that refuses breaks prints each as it is written here:
# - from: v0.1.0                # the last release that does not have it
#   crd: ciliumnetworkdrivernetworks.cilium.io
#   version: v2alpha1
#   field: spec.vlan
#   what: the field is gone
#   reason: what users read in the release's notes, and what they do about it
- from: v0.1.0
  crd: ciliumnetworkdriverclusterconfigs.cilium.io
  version: v2alpha1
  field: spec.spec.deviceManagerConfigs
  what: 'the validation rule "!has(self.macvlan) || !has(self.macvlan.parents) || !has(self.ipvlan) || !has(self.ipvlan.parents) || !self.macvlan.parents.exists(m, self.ipvlan.parents.exists(i, i.ifName == m.ifName))" is new or was another'
  reason: Nothing to do. The rule is about the new fields macvlan and ipvlan alone.
- from: v0.1.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: 'the validation rule "!has(self.policyRouting) || has(self.policyRouting.derive) || has(self.subnets)" is new or was another'
  reason: Nothing to do. The rule allows more than before, policyRouting.derive without subnets.
- from: v0.1.0
  crd: ciliumnetworkdrivernodeconfigs.cilium.io
  version: v2alpha1
  field: spec.deviceManagerConfigs
  what: 'the validation rule "!has(self.macvlan) || !has(self.macvlan.parents) || !has(self.ipvlan) || !has(self.ipvlan.parents) || !self.macvlan.parents.exists(m, self.ipvlan.parents.exists(i, i.ifName == m.ifName))" is new or was another'
  reason: Nothing to do. The rule is about the new fields macvlan and ipvlan alone.
