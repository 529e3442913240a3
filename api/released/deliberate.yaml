# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# Intended incompatible changes to the CRDs. The test in tools/crdcompat prints the fields of each entry:
# - from: v0.2.0                # the last release before the change
#   crd: ciliumnetworkdrivernetworks.cilium.io
#   version: v2alpha1
#   field: spec.vlan
#   what: the field was removed
#   reason: why the change is needed, and what users have to do
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.interface) || !has(self.interface.vrf) || !has(self.policyRouting) &&
    (!has(self.routes) || !self.routes.exists(r, has(r.preferred) && r.preferred))" is new or changed
  reason: The rule applies only to networks with interface.vrf, which 0.2.0 does not have. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.routes[]
  what: the validation rule "!has(self.preferred) || !self.preferred || self.to.endsWith('/0')" is new or changed
  reason: The rule applies only to routes with preferred, which 0.2.0 does not have. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.routes) || has(self.subnets) && self.routes.all(r, self.subnets.exists(s,
    s.cidr.contains(':') == r.to.contains(':')))" is new or changed
  reason: 0.2.0 reported such a network as Invalid, and no claim could join it.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.routes) || !has(self.subnets) || self.routes.all(r, !isCIDR(r.to) || r.metric !=
    (r.to.contains(':') ? 256 : 0) || self.subnets.map(s, isCIDR(s.cidr) && s.cidr.contains(':') == r.to.contains(':'),
    cidr(s.cidr) == cidr(r.to)) != [true])" is new or changed
  reason: The kernel refuses the route, so no device could attach. Remove the route or change its metric.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.routes) || !has(self.subnets) || self.routes.all(r, !has(r.via) ||
    self.subnets.all(s, r.via.contains(':') || !isIP(r.via) || !isCIDR(s.cidr) || cidr(s.cidr).prefixLength() > 30 ||
    !cidr(s.cidr).containsIP(r.via) || !(cidr(s.cidr).ip() == ip(r.via)) && !r.via.split('.', 4).all(i, n,
    cidr(s.cidr).prefixLength() >= 8 * i + 8 || (int(n) + 1) % [256, 128, 64, 32, 16, 8, 4,
    2][cidr(s.cidr).prefixLength() > 8 * i ? cidr(s.cidr).prefixLength() - 8 * i : 0] == 0)))" is new or changed
  reason: Linux refuses a broadcast address as a next hop. Only 0.3.0 also refuses a network address.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "self.?interface.?sysctlIPv6.?disable_ipv6.orValue('0') == '0' || !has(self.subnets) ||
    !self.subnets.exists(s, s.cidr.contains(':'))" is new or changed
  reason: The rule applies only to a field that 0.2.0 does not have. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.dhcp) || !has(self.subnets) || self.subnets.all(s, s.cidr.contains(':'))" is new or
    changed
  reason: The rule applies only to a field that 0.2.0 does not have. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.routes
  what: >-
    the validation rule "self.all(i, a, self.all(j, b, i >= j || a.metric != b.metric && !(a.metric + b.metric == 1024
    && a.metric * b.metric == 0 && a.to.contains(':')) || !isCIDR(a.to) || !isCIDR(b.to) || !(cidr(a.to) ==
    cidr(b.to))))" is new or changed
  reason: The kernel refuses the route, so no device could attach. Remove the route or change its metric.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.routes[].to
  what: >-
    the validation rule "isIP(self) || isCIDR(self) && cidr(self) == cidr(self).masked()" is new or changed
  reason: The rule replaces a stricter one. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.routes[].via
  what: >-
    the validation rule "isIP(self)" is new or changed
  reason: The rule replaces a stricter one. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.routes[].via
  what: >-
    the validation rule "!isIP(self) || ip(self).isGlobalUnicast() || ip(self).isLinkLocalUnicast() ||
    ip(self).isUnspecified()" is new or changed
  reason: 0.2.0 reported such a network as Invalid, and no claim could join it.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.subnets[]
  what: >-
    the validation rule "!has(self.gateway) || !isIP(self.gateway) || !isCIDR(self.cidr) || ip(self.gateway).family() ==
    cidr(self.cidr).ip().family()" is new or changed
  reason: The rule replaces a stricter one. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.subnets[]
  what: >-
    the validation rule "!has(self.gateway) || self.gateway.contains(':') || !isIP(self.gateway) || !isCIDR(self.cidr)
    || cidr(self.cidr).prefixLength() > 30 || !cidr(self.cidr).containsIP(self.gateway) || !(cidr(self.cidr).ip() ==
    ip(self.gateway)) && !self.gateway.split('.', 4).all(i, n, cidr(self.cidr).prefixLength() >= 8 * i + 8 || (int(n) +
    1) % [256, 128, 64, 32, 16, 8, 4, 2][cidr(self.cidr).prefixLength() > 8 * i ? cidr(self.cidr).prefixLength() - 8 * i
    : 0] == 0)" is new or changed
  reason: 0.2.0 reported such a network as Invalid, and no claim could join it.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.subnets[]
  what: >-
    the validation rule "!has(self.gateway) || !isIP(self.gateway) || !isCIDR(self.cidr) ||
    !cidr(self.cidr).containsIP(self.gateway) || cidr(self.cidr).prefixLength() < (self.cidr.contains(':') ? 128 : 32)"
    is new or changed
  reason: The rule replaces a stricter one. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.subnets[]
  what: >-
    the validation rule "!has(self.staticRanges) || !isCIDR(self.cidr) || self.staticRanges.all(r, (!isIP(r.from) ||
    cidr(self.cidr).containsIP(r.from)) && (!isIP(r.to) || cidr(self.cidr).containsIP(r.to)))" is new or changed
  reason: The rule applies only to a field that 0.2.0 does not have. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.subnets[].cidr
  what: >-
    the validation rule "isCIDR(self) && cidr(self) == cidr(self).masked()" is new or changed
  reason: The rule replaces a stricter one. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.subnets[].cidr
  what: >-
    the validation rule "!isCIDR(self) || cidr(self).masked().ip().isGlobalUnicast()" is new or changed
  reason: 0.2.0 reported such a network as Invalid, and no claim could join it.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.subnets[].exclude[]
  what: >-
    the validation rule "isIP(self) || isCIDR(self) && cidr(self) == cidr(self).masked() || self.matches('^([0-9.]+ *-
    *[0-9.]+|[^ -]*:[^ -]* *- *[^ -]*:[^ -]*)$') && isIP(self.find('^[^ -]+')) && isIP(self.find('[^ -]+$'))" is new or
    changed
  reason: The rule replaces a stricter one. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.subnets[].gateway
  what: >-
    the validation rule "isIP(self)" is new or changed
  reason: The rule replaces a stricter one. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.subnets[].gateway
  what: >-
    the validation rule "!isIP(self) || ip(self).isGlobalUnicast() || ip(self).isLinkLocalUnicast()" is new or changed
  reason: 0.2.0 reported such a network as Invalid, and no claim could join it.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.subnets[].ranges[]
  what: >-
    the validation rule "!isIP(self.from) || !isIP(self.to) || self.from.contains(':') || self.to.contains(':') || [0,
    1, 2, 3].map(i, (int(self.to.split('.', 4)[i]) - int(self.from.split('.', 4)[i])) * [16777216, 65536, 256,
    1][i]).sum() >= 0" is new or changed
  reason: 0.2.0 reported such a network as Invalid, and no claim could join it.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.subnets[].ranges[].from
  what: >-
    the validation rule "isIP(self)" is new or changed
  reason: The rule replaces a stricter one. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.subnets[].ranges[].to
  what: >-
    the validation rule "isIP(self)" is new or changed
  reason: The rule replaces a stricter one. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdrivernodeconfigs.cilium.io
  version: v2alpha1
  field: spec.pools[].filter.pciAddrs[]
  what: >-
    the validation rule
    "self.matches('(?i)^(pci[@/_-])?([0-9a-f]{1,8}[:_-])?[0-9a-f]{1,2}[:_-][01]?[0-9a-f][._-][0-7]$')"
    is new or changed
  reason: The rule accepts more spellings. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdrivernodeconfigs.cilium.io
  version: v2alpha1
  field: spec.pools[].filter.vendorIDs[]
  what: >-
    the validation rule
    "self.matches('(?i)^(0x[0-9a-f]{1,4}|[0-9a-f]{4})$')"
    is new or changed
  reason: The rule accepts more spellings. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdrivernodeconfigs.cilium.io
  version: v2alpha1
  field: spec.pools[].filter.deviceIDs[]
  what: >-
    the validation rule
    "self.matches('(?i)^(0x[0-9a-f]{1,4}|[0-9a-f]{4})$')"
    is new or changed
  reason: The rule accepts more spellings. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdrivernodeconfigs.cilium.io
  version: v2alpha1
  field: spec.deviceManagerConfigs.sriov.ifaces[]
  what: >-
    the validation rule
    "!has(self.resize) || self.resize != 'WhenFree' || has(self.vfCount) && self.vfCount > 0"
    is new or changed
  reason: The rule applies only to entries with resize, which 0.2.0 does not have. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdriverclusterconfigs.cilium.io
  version: v2alpha1
  field: spec.spec.pools[].filter.pciAddrs[]
  what: >-
    the validation rule
    "self.matches('(?i)^(pci[@/_-])?([0-9a-f]{1,8}[:_-])?[0-9a-f]{1,2}[:_-][01]?[0-9a-f][._-][0-7]$')"
    is new or changed
  reason: The rule accepts more spellings. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdriverclusterconfigs.cilium.io
  version: v2alpha1
  field: spec.spec.pools[].filter.vendorIDs[]
  what: >-
    the validation rule
    "self.matches('(?i)^(0x[0-9a-f]{1,4}|[0-9a-f]{4})$')"
    is new or changed
  reason: The rule accepts more spellings. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdriverclusterconfigs.cilium.io
  version: v2alpha1
  field: spec.spec.pools[].filter.deviceIDs[]
  what: >-
    the validation rule
    "self.matches('(?i)^(0x[0-9a-f]{1,4}|[0-9a-f]{4})$')"
    is new or changed
  reason: The rule accepts more spellings. No object becomes invalid.
- from: v0.2.0
  crd: ciliumnetworkdriverclusterconfigs.cilium.io
  version: v2alpha1
  field: spec.spec.deviceManagerConfigs.sriov.ifaces[]
  what: >-
    the validation rule
    "!has(self.resize) || self.resize != 'WhenFree' || has(self.vfCount) && self.vfCount > 0"
    is new or changed
  reason: The rule applies only to entries with resize, which 0.2.0 does not have. No object becomes invalid.
- from: v0.3.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.subnets) || self.subnets.size() > 64 || self.subnets.all(i, a, self.subnets.all(j,
    b, i == j || !isCIDR(a.cidr) || !isCIDR(b.cidr) || !cidr(a.cidr).containsCIDR(b.cidr)))" is new or changed
  reason: The rule accepts more, so that it fits the cost budget with 256 subnets. The operator checks the rest.
- from: v0.3.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.routes) || !has(self.subnets) || self.subnets.size() > 64 || self.routes.all(r,
    !isCIDR(r.to) || r.metric != (r.to.contains(':') ? 256 : 0) || self.subnets.map(s, isCIDR(s.cidr) &&
    s.cidr.contains(':') == r.to.contains(':'), cidr(s.cidr) == cidr(r.to)) != [true])" is new or changed
  reason: The rule accepts more, so that it fits the cost budget with 256 subnets. The operator checks the rest.
- from: v0.3.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.routes) || !has(self.subnets) || self.subnets.size() > 64 || self.routes.all(r,
    !has(r.via) || self.subnets.all(s, r.via.contains(':') || !isIP(r.via) || !isCIDR(s.cidr) ||
    cidr(s.cidr).prefixLength() > 30 || !cidr(s.cidr).containsIP(r.via) ||
    !r.via.split('.', 4).all(i, n, cidr(s.cidr).prefixLength() >= 8 * i + 8 || (int(n) + 1) % [256, 128, 64, 32, 16,
    8, 4, 2][cidr(s.cidr).prefixLength() > 8 * i ? cidr(s.cidr).prefixLength() - 8 * i : 0] == 0)))" is new or changed
  reason: The rule accepts more, so that it fits the cost budget with 256 subnets. The operator checks the rest.
- from: v0.3.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.rails) || !has(self.pools)" is new or changed
  reason: The rule applies only to fields that 0.3.0 does not have.
- from: v0.3.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.subnets) || self.subnets.all(s, !has(s.pool) || has(self.rails) &&
    self.rails.exists(r, r.pool == s.pool))" is new or changed
  reason: The rule applies only to fields that 0.3.0 does not have.
- from: v0.3.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.subnets[]
  what: >-
    the validation rule "!has(self.perNode) || !has(self.gateway) && !has(self.ranges) && !has(self.staticRanges)" is
    new or changed
  reason: The rule applies only to fields that 0.3.0 does not have.
- from: v0.3.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.subnets[]
  what: >-
    the validation rule "!has(self.perNode) || !has(self.perNode.prefixLength) || !isCIDR(self.cidr) ||
    self.perNode.prefixLength >= cidr(self.cidr).prefixLength() && (self.cidr.contains(':') ||
    self.perNode.prefixLength <= 31)" is new or changed
  reason: The rule applies only to fields that 0.3.0 does not have.
- from: v0.3.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.subnets[].exclude[]
  what: >-
    the validation rule "isIP(self) || isCIDR(self) && cidr(self) == cidr(self).masked() || self.matches('^[^ -]+ *-
    *[^ -]+$') && isIP(self.find('^[^ -]+')) && isIP(self.find('[^ -]+$'))" is new or changed
  reason: The rule accepts more, so that it fits the cost budget with 256 subnets. The operator checks the rest.
- from: v0.3.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.interface.sysctlIPv6
  what: >-
    the validation rule "self.all(k, k in ['accept_dad', 'accept_ra', 'accept_ra_defrtr', 'accept_ra_pinfo',
    'accept_ra_rt_info_max_plen', 'accept_ra_rt_info_min_plen', 'accept_ra_rtr_pref', 'accept_redirects',
    'accept_source_route', 'addr_gen_mode', 'autoconf', 'dad_transmits', 'disable_ipv6', 'forwarding', 'hop_limit',
    'ignore_routes_with_linkdown', 'keep_addr_on_down', 'ndisc_notify', 'proxy_ndp', 'router_solicitations',
    'use_tempaddr'])" is new or changed
  reason: The rule accepts three more sysctls.
- from: v0.4.0
  crd: ciliumnetworkdriveraddresses.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "self == oldSelf || has(oldSelf.reservation) || has(oldSelf.virtualMachine)" is new or changed
  reason: The rule accepts more, for the address of a virtual machine.
- from: v0.4.0
  crd: ciliumnetworkdriveraddresses.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "oldSelf.state != 'InUse' || self.node == oldSelf.node && self.claim.name == oldSelf.claim.name
    && self.claim.uid == oldSelf.claim.uid && self.pod.uid == oldSelf.pod.uid && self.request == oldSelf.request &&
    self.device == oldSelf.device && has(self.vlan) == has(oldSelf.vlan) && (!has(self.vlan) || self.vlan ==
    oldSelf.vlan) && has(self.pool) == has(oldSelf.pool) && (!has(self.pool) || self.pool == oldSelf.pool) ||
    has(oldSelf.secondUser) && !has(self.secondUser) && self.node == oldSelf.secondUser.node && self.claim.uid ==
    oldSelf.secondUser.claim.uid && self.pod.uid == oldSelf.secondUser.pod.uid && self.device ==
    oldSelf.secondUser.device" is new or changed
  reason: The rule accepts more, for the address of a virtual machine.
- from: v0.4.0
  crd: ciliumnetworkdriveraddresses.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "self.state == 'InUse' ? !has(self.releasedAt) : has(self.releasedAt) && (has(self.reservation)
    || self.?virtualMachine.?reserved.orValue(false))" is new or changed
  reason: The rule accepts more, for the address of a virtual machine.
- from: v0.4.0
  crd: ciliumnetworkdriveraddresses.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(oldSelf.virtualMachine) ? !has(self.virtualMachine) : has(self.virtualMachine) &&
    self.network == oldSelf.network && self.address == oldSelf.address && self.__namespace__ == oldSelf.__namespace__ &&
    self.virtualMachine.name == oldSelf.virtualMachine.name && self.virtualMachine.interface ==
    oldSelf.virtualMachine.interface && (oldSelf.state == 'Released' || self.virtualMachine == oldSelf.virtualMachine)"
    is new or changed
  reason: The rule applies only to fields that 0.4.0 does not have.
- from: v0.4.0
  crd: ciliumnetworkdriveraddresses.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.secondUser) || has(self.virtualMachine) && self.state == 'InUse'" is new or changed
  reason: The rule applies only to fields that 0.4.0 does not have.
- from: v0.4.0
  crd: ciliumnetworkdriveraddresses.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(oldSelf.secondUser) || self.state == 'InUse' && (!has(self.secondUser) || self.secondUser
    == oldSelf.secondUser)" is new or changed
  reason: The rule applies only to fields that 0.4.0 does not have.
- from: v0.4.0
  crd: ciliumnetworkdriverclusterconfigs.cilium.io
  version: v2alpha1
  field: spec.spec.deviceManagerConfigs
  what: >-
    the validation rule "!has(self.macvlan) || !has(self.macvlan.ifaces) || !has(self.ipvlan) ||
    !has(self.ipvlan.parents) || !self.macvlan.ifaces.exists(m, self.ipvlan.parents.exists(i, i.ifName ==
    m.parentIfName))" is new or changed
  reason: The rule applies only to macvlan.ifaces, which 0.4.0 does not have. No object becomes invalid.
- from: v0.4.0
  crd: ciliumnetworkdriverclusterconfigs.cilium.io
  version: v2alpha1
  field: spec.spec.deviceManagerConfigs.macvlan
  what: >-
    the validation rule "!has(self.parents) || !has(self.ifaces) || !self.ifaces.exists(i, self.parents.exists(p,
    p.ifName == i.parentIfName))" is new or changed
  reason: The rule applies only to macvlan.ifaces, which 0.4.0 does not have. No object becomes invalid.
- from: v0.4.0
  crd: ciliumnetworkdrivernodeconfigs.cilium.io
  version: v2alpha1
  field: spec.deviceManagerConfigs
  what: >-
    the validation rule "!has(self.macvlan) || !has(self.macvlan.ifaces) || !has(self.ipvlan) ||
    !has(self.ipvlan.parents) || !self.macvlan.ifaces.exists(m, self.ipvlan.parents.exists(i, i.ifName ==
    m.parentIfName))" is new or changed
  reason: The rule applies only to macvlan.ifaces, which 0.4.0 does not have. No object becomes invalid.
- from: v0.4.0
  crd: ciliumnetworkdrivernodeconfigs.cilium.io
  version: v2alpha1
  field: spec.deviceManagerConfigs.macvlan
  what: >-
    the validation rule "!has(self.parents) || !has(self.ifaces) || !self.ifaces.exists(i, self.parents.exists(p,
    p.ifName == i.parentIfName))" is new or changed
  reason: The rule applies only to macvlan.ifaces, which 0.4.0 does not have. No object becomes invalid.
- from: v0.5.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.routes) || self.routes.all(r, has(self.subnets) && self.subnets.exists(s,
    s.cidr.contains(':') == r.to.contains(':')) || has(self.dhcp) && r.?via.orValue('0.0.0.0') == '0.0.0.0' &&
    r.to.matches('^(22[4-9][.]|23[0-9][.]|(255[.]){3}255)') && !r.to.endsWith('/3'))" is new or changed
  reason: The rule accepts more than before. No object becomes invalid.
- from: v0.5.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.keepOnEth0) || self.keepOnEth0.all(k, has(self.dhcp) && !k.contains(':') ||
    has(self.subnets) && self.subnets.exists(s, s.cidr.contains(':') == k.contains(':')))" is new or changed
  reason: The rule applies only to keepOnEth0, which 0.5.0 does not have. No object becomes invalid.
- from: v0.6.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  what: >-
    the validation rule "!has(self.spec.deviceClass) || has(self.spec.deviceClass.podIfName) ||
    has(self.spec.deviceClass.driver) || has(self.spec.rails) || self.metadata.name.size() <= 15 &&
    !(self.metadata.name in ['lo', 'eth0', 'all', 'default'])" is new or changed
  reason: The rule applies only to networks with deviceClass, which 0.6.0 does not have. No object becomes invalid.
- from: v0.6.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.deviceClass) || has(self.pools) && self.pools.size() > 0 || has(self.rails) &&
    self.rails.size() > 0" is new or changed
  reason: The rule applies only to networks with deviceClass, which 0.6.0 does not have. No object becomes invalid.
- from: v0.6.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.rails) || !self.?deviceClass.?podIfName.hasValue()" is new or changed
  reason: The rule applies only to networks with deviceClass, which 0.6.0 does not have. No object becomes invalid.
- from: v0.6.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.dhcp) || !self.?deviceClass.?driver.hasValue()" is new or changed
  reason: The rule applies only to networks with deviceClass, which 0.6.0 does not have. No object becomes invalid.
- from: v0.6.0
  crd: ciliumnetworkdriverclusterconfigs.cilium.io
  version: v2alpha1
  field: spec.spec.pools[]
  what: >-
    the validation rule "!has(self.publish) || self.publish != 'PFs' || self.mode != 'AllocateOnly'" is new or changed
  reason: The rule applies only to publish, which 0.6.0 does not have. No object becomes invalid.
- from: v0.6.0
  crd: ciliumnetworkdrivernodeconfigs.cilium.io
  version: v2alpha1
  field: spec.pools[]
  what: >-
    the validation rule "!has(self.publish) || self.publish != 'PFs' || self.mode != 'AllocateOnly'" is new or changed
  reason: The rule applies only to publish, which 0.6.0 does not have. No object becomes invalid.
- from: v0.7.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.deviceClass
  what: >-
    the validation rule "!has(self.driver) || !has(self.clock)" is new or changed
  reason: The rule applies only to clock, which 0.7.0 does not have. No object becomes invalid.
- from: v0.10.0
  crd: ciliumnetworkdriverclusterconfigs.cilium.io
  version: v2alpha1
  field: spec.spec.deviceManagerConfigs.bridge.parents[].links
  what: >-
    the default was 32 and is none
  reason: The agent applies the same default to a config. A network, which shares the type, has another.
- from: v0.10.0
  crd: ciliumnetworkdriverclusterconfigs.cilium.io
  version: v2alpha1
  field: spec.spec.deviceManagerConfigs.ipvlan.parents[].links
  what: >-
    the default was 32 and is none
  reason: The agent applies the same default to a config. A network, which shares the type, has another.
- from: v0.10.0
  crd: ciliumnetworkdriverclusterconfigs.cilium.io
  version: v2alpha1
  field: spec.spec.deviceManagerConfigs.macvlan.parents[].links
  what: >-
    the default was 32 and is none
  reason: The agent applies the same default to a config. A network, which shares the type, has another.
- from: v0.10.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.deviceClass) || has(self.device) || has(self.pools) && self.pools.size() > 0 || has(self.rails) && self.rails.size() > 0" is new or changed
  reason: The rule only accepts more, namely device. No object becomes invalid.
- from: v0.10.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.device) || has(self.deviceClass)" is new or changed
  reason: The rule applies only to device, which 0.10.0 does not have. No object becomes invalid.
- from: v0.10.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.device) || self.?pools.orValue([]).size() + self.?rails.orValue([]).size() == 0" is new or changed
  reason: The rule applies only to device, which 0.10.0 does not have. No object becomes invalid.
- from: v0.10.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!self.?device.?nic.hasValue() || self.?vlan.orValue(0) == 0" is new or changed
  reason: The rule applies only to device, which 0.10.0 does not have. No object becomes invalid.
- from: v0.10.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.device) || !self.?deviceClass.?driver.hasValue() || has(self.device.sriov) || has(self.device.nic)" is new or changed
  reason: The rule applies only to device, which 0.10.0 does not have. No object becomes invalid.
- from: v0.10.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.device) || !self.?deviceClass.?rdma.orValue(false) || has(self.device.sriov) || has(self.device.nic) || self.device.?macvlan.?rdma.orValue(false) || self.device.?ipvlan.?rdma.orValue(false)" is new or changed
  reason: The rule applies only to device, which 0.10.0 does not have. No object becomes invalid.
- from: v0.10.0
  crd: ciliumnetworkdrivernodeconfigs.cilium.io
  version: v2alpha1
  field: spec.deviceManagerConfigs.bridge.parents[].links
  what: >-
    the default was 32 and is none
  reason: The agent applies the same default to a config. A network, which shares the type, has another.
- from: v0.10.0
  crd: ciliumnetworkdrivernodeconfigs.cilium.io
  version: v2alpha1
  field: spec.deviceManagerConfigs.ipvlan.parents[].links
  what: >-
    the default was 32 and is none
  reason: The agent applies the same default to a config. A network, which shares the type, has another.
- from: v0.10.0
  crd: ciliumnetworkdrivernodeconfigs.cilium.io
  version: v2alpha1
  field: spec.deviceManagerConfigs.macvlan.parents[].links
  what: >-
    the default was 32 and is none
  reason: The agent applies the same default to a config. A network, which shares the type, has another.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!(has(self.device) && !has(self.device.sriov) && has(self.vf) && (has(self.vf.trust) || has(self.vf.spoofCheck) || has(self.vf.linkState) || has(self.vf.minTxRate) || has(self.vf.maxTxRate))) || oldSelf.hasValue() && has(oldSelf.value().device) && !has(oldSelf.value().device.sriov) && has(oldSelf.value().vf) && (has(oldSelf.value().vf.trust) || has(oldSelf.value().vf.spoofCheck) || has(oldSelf.value().vf.linkState) || has(oldSelf.value().vf.minTxRate) || has(oldSelf.value().vf.maxTxRate))" is new or changed
  reason: No pod can start on such a network. A stored one reports that, and the rule lets it be edited.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!(has(self.device) && !has(self.device.sriov) && (self.?vlanPriority.orValue(0) != 0 || self.?vlanProtocol.orValue('802.1Q') != '802.1Q')) || oldSelf.hasValue() && has(oldSelf.value().device) && !has(oldSelf.value().device.sriov) && (oldSelf.value().?vlanPriority.orValue(0) != 0 || oldSelf.value().?vlanProtocol.orValue('802.1Q') != '802.1Q')" is new or changed
  reason: No pod can start on such a network. A stored one reports that, and the rule lets it be edited.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!(has(self.device) && has(self.partitionKey)) || oldSelf.hasValue() && has(oldSelf.value().device) && has(oldSelf.value().partitionKey)" is new or changed
  reason: No pod can start on such a network. A stored one reports that, and the rule lets it be edited.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!(has(self.device) && !has(self.device.sriov) && !has(self.device.nic) && has(self.interface) && (has(self.interface.rings) || has(self.interface.channels) || has(self.interface.coalescing) || has(self.interface.napiDeferHardIRQs) || has(self.interface.groFlushTimeout))) || oldSelf.hasValue() && has(oldSelf.value().device) && !has(oldSelf.value().device.sriov) && !has(oldSelf.value().device.nic) && has(oldSelf.value().interface) && (has(oldSelf.value().interface.rings) || has(oldSelf.value().interface.channels) || has(oldSelf.value().interface.coalescing) || has(oldSelf.value().interface.napiDeferHardIRQs) || has(oldSelf.value().interface.groFlushTimeout))" is new or changed
  reason: No pod can start on such a network. A stored one reports that, and the rule lets it be edited.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!(has(self.device) && !has(self.device.sriov) && !has(self.device.nic) && self.?deviceClass.?clock.hasValue()) || oldSelf.hasValue() && has(oldSelf.value().device) && !has(oldSelf.value().device.sriov) && !has(oldSelf.value().device.nic) && oldSelf.value().?deviceClass.?clock.hasValue()" is new or changed
  reason: No pod can start on such a network. A stored one reports that, and the rule lets it be edited.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!(self.?device.?ipvlan.?mode.orValue('L2') == 'L3' && (has(self.dhcp) || self.?vlan.orValue(0) != 0)) || oldSelf.hasValue() && oldSelf.value().?device.?ipvlan.?mode.orValue('L2') == 'L3' && (has(oldSelf.value().dhcp) || oldSelf.value().?vlan.orValue(0) != 0)" is new or changed
  reason: No pod can start on such a network. A stored one reports that, and the rule lets it be edited.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.device
  what: >-
    the validation rule "!has(self.otherIfNames) || !('default' in self.otherIfNames)" is new or changed
  reason: The rule applies only to otherIfNames, which 0.11.0 does not have. No object becomes invalid.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.device
  what: >-
    the validation rule "!has(self.otherIfNames) || has(self.sriov) || has(self.nic) || self.otherIfNames.all(n, n.size() <= 15)" is new or changed
  reason: The rule applies only to otherIfNames, which 0.11.0 does not have. No object becomes invalid.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.routes) || self.routes.all(r, has(self.subnets) && self.subnets.exists(s, s.cidr.contains(':') == r.to.contains(':')) || has(self.dhcp) && r.?via.orValue('0.0.0.0') == '0.0.0.0' && r.to.matches('^(22[4-9][.]|23[0-9][.]|(255[.]){3}255)') && !r.to.endsWith('/3') || has(self.slaac) && !has(r.via) && r.to == 'ff00::/8')" is new or changed
  reason: The rule only allows more, for the new field slaac.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.addressReuse) || self.addressReuse.mode == 'None' || has(self.subnets) || has(self.slaac)" is new or changed
  reason: The rule only allows more, for the new field slaac.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.bandwidth) || !self.?deviceClass.?driver.hasValue() && !self.?deviceClass.?rdma.orValue(false)" is new or changed
  reason: The rule applies only to a field that 0.11.0 does not have. No object becomes invalid.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.slaac) || !has(self.subnets) || !self.subnets.exists(s, s.cidr.contains(':'))" is new or changed
  reason: The rule applies only to a field that 0.11.0 does not have. No object becomes invalid.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.slaac) || self.?mtu.orValue(1280) >= 1280" is new or changed
  reason: The rule applies only to a field that 0.11.0 does not have. No object becomes invalid.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.slaac) || !self.?interface.?acceptRA.hasValue() && (!self.?interface.?sysctlIPv6.hasValue() || !['accept_ra', 'accept_ra_pinfo', 'addr_gen_mode', 'autoconf', 'disable_ipv6', 'router_solicitations'].exists(k, k in self.interface.sysctlIPv6))" is new or changed
  reason: The rule applies only to a field that 0.11.0 does not have. No object becomes invalid.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.slaac) || !self.?deviceClass.?driver.hasValue() && self.?addressOwner.orValue('Pod') == 'Pod'" is new or changed
  reason: The rule applies only to a field that 0.11.0 does not have. No object becomes invalid.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.slaac) || self.?device.?ipvlan.?mode.orValue('L2') != 'L3'" is new or changed
  reason: The rule applies only to a field that 0.11.0 does not have. No object becomes invalid.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!self.?reachableFromNode.orValue(false) || !has(self.device) || !has(self.device.bridge) && !has(self.device.sriov) && !has(self.device.nic)" is new or changed
  reason: The rule applies only to a field that 0.11.0 does not have. No object becomes invalid.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!self.?slaac.?defaultRoute.orValue(false) || !self.?interface.?vrf.hasValue()" is new or changed
  reason: The rule applies only to a field that 0.11.0 does not have. No object becomes invalid.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!self.?reachableFromNode.orValue(false) || self.?device.?macvlan.?mode.orValue('bridge') == 'bridge' && self.?device.?ipvlan.?mode.orValue('L2') == 'L2'" is new or changed
  reason: The rule applies only to a field that 0.11.0 does not have. No object becomes invalid.
- from: v0.11.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!self.?reachableFromNode.orValue(false) || has(self.subnets) || has(self.dhcp) || has(self.slaac)" is new or changed
  reason: The rule applies only to a field that 0.11.0 does not have. No object becomes invalid.
- from: v0.12.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.bandwidth.egress
  what: >-
    the validation rule "!string(self).matches('[eE][-+]?0*[1-9][0-9]{2}') && isQuantity(string(self)) && !quantity(string(self)).isLessThan(quantity('1k')) && !quantity(string(self)).isGreaterThan(quantity('1P'))" is new or changed
  reason: No rate of up to 64 characters with such an exponent was in the range. The rule only refuses it sooner.
- from: v0.12.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.bandwidth.ingress
  what: >-
    the validation rule "!string(self).matches('[eE][-+]?0*[1-9][0-9]{2}') && isQuantity(string(self)) && !quantity(string(self)).isLessThan(quantity('1k')) && !quantity(string(self)).isGreaterThan(quantity('1P'))" is new or changed
  reason: No rate of up to 64 characters with such an exponent was in the range. The rule only refuses it sooner.
- from: v0.12.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.bandwidth.egress
  what: the maximum length was none and is 64
  reason: A longer rate took long to parse, and its refusal repeated it. Write the rate without needless zeros.
- from: v0.12.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.bandwidth.ingress
  what: the maximum length was none and is 64
  reason: A longer rate took long to parse, and its refusal repeated it. Write the rate without needless zeros.
- from: v0.13.0
  crd: ciliumnetworkdrivernetworks.cilium.io
  version: v2alpha1
  field: spec.addressReuse.retain
  what: >-
    the validation rule "!self.matches('^([0-9]+([.][0-9]+)?(h|m|s|ms))+$') || duration(self) >= duration('1s') && duration(self) <= duration('8760h')" is new or changed
  reason: A value with more than six digits escaped the limits, and never took effect. Write one from 1s to 8760h.
- from: v0.13.0
  crd: ciliumnetworkdriveraddresses.cilium.io
  version: v2alpha1
  what: >-
    the status subresource was false and is true
  reason: No Address has had a status, so no write loses anything.
- from: v0.13.0
  crd: ciliumnetworkdriveraddresses.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "oldSelf.state != 'InUse' || has(oldSelf.service) || self.node == oldSelf.node && self.claim.name == oldSelf.claim.name && self.claim.uid == oldSelf.claim.uid && self.pod.uid == oldSelf.pod.uid && self.request == oldSelf.request && self.device == oldSelf.device && has(self.vlan) == has(oldSelf.vlan) && (!has(self.vlan) || self.vlan == oldSelf.vlan) && has(self.pool) == has(oldSelf.pool) && (!has(self.pool) || self.pool == oldSelf.pool) || has(oldSelf.secondUser) && !has(self.secondUser) && self.node == oldSelf.secondUser.node && self.claim.uid == oldSelf.secondUser.claim.uid && self.pod.uid == oldSelf.secondUser.pod.uid && self.device == oldSelf.secondUser.device" is new or changed
  reason: It only exempts the address of a Service, which no earlier object is.
- from: v0.13.0
  crd: ciliumnetworkdriveraddresses.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "[has(self.node), has(self.claim), has(self.pod), has(self.request), has(self.device)].all(isSet, isSet != has(self.service))" is new or changed
  reason: An address without a Service still needs exactly the five fields that were required.
- from: v0.13.0
  crd: ciliumnetworkdriveraddresses.cilium.io
  version: v2alpha1
  field: spec
  what: >-
    the validation rule "!has(self.service) || !has(self.reservation) && !has(self.virtualMachine)" is new or changed
  reason: It concerns only the address of a Service, which no earlier object is.
