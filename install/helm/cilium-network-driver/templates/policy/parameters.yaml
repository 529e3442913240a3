{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of the Cilium Network Driver */ -}}

{{- /* CEL for what is wrong with the fields of an object, or ''. The arguments are the object and its known fields. */}}
{{- define "network-driver.celUnknownField" -}}
{{ first . }}.filter(k, !(k in {{ rest . | toJson }})).map(k,
          'unknown field ' + strings.quote(k.size() > 64 ? k.substring(0, 64) : k) +
          ', allowed are {{ rest . | initial | join ", " }} and {{ last . }}')[?0].orValue('')
{{- end }}

{{- if and (include "network-driver.enabled" .) .Values.admissionPolicies.parameters }}
{{- /* "make generate" writes this file from pkg/k8s/claims/claimparams. */}}
{{- $table := .Files.Get "files/claim-parameters.json" | fromJson }}
{{- $names := keys $table.types | sortAlpha }}

{{- /* These follow a list of problems. They select the first that is not '', and put a path before it. */}}
{{- $firstIn := ".transformList(i, m, m != '', %s + m)[?0].orValue('')" }}
{{- $first := ".filter(m, m != '')[?0].orValue('')" }}
{{- $firstAddress := printf $firstIn "'addresses[' + string(i) + ']: '" }}
{{- $firstRoute := printf $firstIn "'routes[' + string(i) + ']'" }}

{{- /* These describe the value v. They cut it as the agent does, because the API server drops a long message. */}}
{{- $quoted := "strings.quote(v.size() > 64 ? v.substring(0, 64) : v)" }}
{{- $unquote := print "(type(v) == string && v.matches('^(0|[1-9][0-9]{0,9}|true|false)$') ? "
  "'; remove the quotes and write ' + v : '')" }}
{{- $notNumber := print "(type(v) == string ? (v.size() > 62 ? strings.quote(v).substring(0, 64) : strings.quote(v)) : "
  "type(v) == list || type(v) == map ? 'the value' : string(v)) + ' is not a whole number from '" }}
{{- $notAddress := print $quoted " + ' must be an IP address such as 192.0.2.10 or 192.0.2.10/24'" }}
{{- $null := "': null is not a value; leave the field out'" }}
# What the agent would refuse when it prepares a claim is refused here when somebody writes it, with the same words.
# What only the agent sees: a field given twice, the content of cni, a VLAN for a device that has none, and what class,
# claim and network say together.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-parameters
  labels:
    {{- include "network-driver.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [resource.k8s.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [resourceclaims, resourceclaimtemplates, deviceclasses]
  matchConditions:
  # Objects from before the policy can still be labelled, and lose their finalizers.
  - name: is-new
    expression: request.operation == 'CREATE' || object.spec != oldObject.spec
  # A variable whose name starts with "bad" is the first problem of its kind, or ''.
  variables:
  {{- range $name, $map := $table }}
  - name: {{ $name }}
    expression: >-
      {{ toJson $map }}
  {{- end }}
  - name: isClass
    expression: request.resource.resource == 'deviceclasses'
  - name: devices
    expression: >-
      variables.isClass ? object.?spec.orValue({}) :
      request.resource.resource == 'resourceclaims' ? object.?spec.?devices.orValue({}) :
      object.?spec.?spec.?devices.orValue({})
  - name: configs
    expression: >-
      variables.devices.?config.orValue([]).filter(c,
        has(c.opaque) && c.opaque.driver in {{ include "network-driver.celDriverNames" . }})
  - name: objects
    expression: variables.configs.map(c, c.opaque.parameters).filter(p, type(p) == map)

  # Names, types and limits.
  - name: unknown
    expression: variables.objects.filter(p, p.exists(k, !(k in variables.types)))
  - name: badField
    expression: >-
      variables.objects.size() < variables.configs.size() ? 'parameters must be a JSON object' :
      variables.unknown.size() == 0 ? '' :
      ['ipPool', 'ip-pool', 'networkConfig'].map(k, k in variables.unknown[0],
        k + ': is not supported; create a CiliumNetworkDriverNetwork and name it in network')[?0].orValue(
        {{ include "network-driver.celUnknownField" (prepend $names "variables.unknown[0]") }})
  - name: badType
    expression: >-
      variables.objects.map(p, {{ toJson $names }}.map(k, k in p, [p[k]].map(v,
        v == null ? k + {{ $null }} :
        variables.types[k] == 'object' ?
          (type(v) == map ? '' : k + ': must be an object such as ' + variables.examples[k]) :
        k in variables.limits ? [variables.limits[k]].map(l,
          variables.types[k] == 'list' ? (type(v) == list && v.size() >= l.min && v.size() <= l.max ? '' :
            k + ': must be a list of ' + string(l.min) + ' to ' + string(l.max) + ' ' + k) :
          type(v) != int ? k + ': ' + {{ $notNumber }} + string(l.min) + ' to ' + string(l.max) + {{ $unquote }} :
          v < l.min || v > l.max ? k + ': ' + string(v) + ' is not in ' + string(l.min) + '..' + string(l.max) : '')[0] :
        [type(v) == bool ? 'bool' : type(v) == string ? 'string' :
          type(v) == list ? 'array' : type(v) == map ? 'object' : 'number'].map(t,
          t == variables.types[k] ? '' : k + ': a JSON ' + t + ' is not a ' + variables.types[k] + {{ $unquote }})[0]
      )[0]){{ $first }}){{ $first }}
  # The checks below can rely on the types.
  - name: parameters
    expression: >-
      variables.badField + variables.badType == '' ? variables.objects : []

  # Single values.
  - name: badName
    expression: >-
      variables.parameters.map(p, has(p.podIfName), p.podIfName).map(v,
        v == '' ? 'must not be empty' :
        bytes(v).size() > 15 ? {{ $quoted }} + ' is ' + string(bytes(v).size()) + ' bytes long, at most 15 are allowed' :
        v in ['.', '..'] ? strings.quote(v) + ' is not an interface name' :
        v in ['lo', 'eth0'] ? strings.quote(v) + ' is reserved: every pod has it' :
        v in ['all', 'default'] ?
          strings.quote(v) + " is reserved: it means every interface in the kernel's settings (/proc/sys/net/ipv4/conf)" :
        v.findAll('[^\\p{L}\\p{M}\\p{N}\\p{P}\\p{S}]|[/:%\\x{FFFD}]').map(c,
          strings.quote(v) + " contains '" + c + "', which an interface name must not"){{ $first }}
      ){{ printf $firstIn "'podIfName: '" }}
  - name: badNetwork
    expression: >-
      variables.parameters.map(p, has(p.network), p.network).map(v,
        v.size() > 63 || !v.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'),
        'network: ' + {{ $quoted }} + " is not the name of a network: at most 63 lower case letters, digits and '-', " +
        'beginning and ending with a letter or digit, are allowed'){{ $first }}
  - name: badDriver
    expression: >-
      variables.parameters.map(p, has(p.driver), p.driver).map(v, v != 'vfio-pci',
        'driver: ' + {{ $quoted }} + ' is not vfio-pci, the only supported driver'){{ $first }}
  - name: badClock
    expression: >-
      variables.parameters.exists(p, has(p.clock) && !(p.clock in ['Read', 'Steer'])) ? 'clock: must be Read or Steer' : ''
  - name: badMAC
    expression: >-
      variables.parameters.map(p, has(p.mac), p.mac).map(v,
        v.size() > 17 || !v.matches('^(?i)([0-9a-f]{1,2}(:[0-9a-f]{1,2}){5}|[0-9a-f]{2}(-[0-9a-f]{2}){5})$') &&
          !v.matches('^(?i)([0-9a-f]{4}([.][0-9a-f]{4}){2}|[0-9a-f]{12})$') ?
          {{ $quoted }} + ' is not a MAC address such as 02:00:5e:10:00:01' :
        v.matches('^([^:][13579bdfBDF]|[13579bdfBDF]:)') ?
          v + ' is a multicast address; the first byte must be even, such as 02' :
        v.matches('^[0:.-]+$') ? v + ' is all zero; choose another address or leave the field out' : ''
      ){{ printf $firstIn "'mac: '" }}
  - name: badSysctl
    expression: >-
      variables.parameters.map(p, variables.sysctls.map(f, f in p, p[f].transformList(v, n,
        !(v in variables.sysctls[f]) ?
          'only these sysctls are allowed: ' + variables.sysctls[f].join(', ') + '; remove ' + {{ $quoted }} :
        type(n) != string && type(n) != int || !string(n).matches('^(-1|0|[1-9][0-9]{0,2})$') ?
          'a value must be a whole number from -1 to 999; correct ' + v :
        v == 'addr_gen_mode' && !(int(n) in [0, 1, 3]) || v == 'hop_limit' && (int(n) < 1 || int(n) > 255) ?
          'hop_limit must be 1 to 255, and addr_gen_mode 0, 1 or 3' : ''
      ){{ printf $firstIn "f + ': '" }}){{ $first }}){{ $first }}
  - name: badBridgePort
    expression: >-
      variables.parameters.map(p, has(p.bridgePort), p.bridgePort).map(b, [
        {{ include "network-driver.celUnknownField" (list "b" "hairpin" "isolated" "spoofCheck" "taggedOnly" "trunk") }},
        has(b.trunk) && (type(b.trunk) != list || b.trunk.size() < 1 || b.trunk.size() > 128 || b.trunk.exists(v,
          type(v) != int && type(v) != string || !string(v).matches('^[1-9][0-9]{0,3}(-[1-9][0-9]{0,3})?$') ||
          !(string(v).split('-').map(n, int(n)) + [4094]).isSorted())) ?
          'trunk must be a list of 1 to 128 VLANs or ranges within 1-4094, such as [10, 20-30]' :
        b.exists(k, k != 'trunk' && type(b[k]) != bool) ?
          'hairpin, isolated, spoofCheck and taggedOnly must be true or false' :
        b.?taggedOnly.orValue(false) && !has(b.trunk) ? 'taggedOnly needs a trunk' : ''
      ]{{ $first }}){{ printf $firstIn "'bridgePort: '" }}
  - name: badBond
    expression: >-
      variables.parameters.map(p, has(p.bond), [
        {{ include "network-driver.celUnknownField" (list "p.bond" "allowSamePF" "fixedMAC" "mode") }},
        ['fixedMAC', 'allowSamePF'].map(k, k in p.bond && type(p.bond[k]) != bool, k + ' must be true or false'){{ $first }},
        [p.bond.?mode.orValue('') in ['ActiveBackup', 'active-backup']].map(backup,
          !backup && !(p.bond.?mode.orValue('') in ['BalanceXOR', 'balance-xor', '802.3ad', 'LACP']) ?
            'mode must be ActiveBackup, BalanceXOR or 802.3ad' :
          !backup && p.bond.?fixedMAC.orValue(true) == false ? 'fixedMAC can be false only in the mode ActiveBackup' :
          p.bond.?allowSamePF.orValue(false) == true && (has(p.mac) || p.bond.?fixedMAC.orValue(!backup) == true) ?
            'members with one MAC address cannot share a PF; remove allowSamePF' : '')[0]
      ]{{ $first }}){{ printf $firstIn "'bond: '" }}

  # Addresses.
  - name: badAddress
    expression: >-
      variables.parameters.map(p, [
        p.?addresses.orValue([]).map(v,
          type(v) != string ? 'must be a string' : isIP(v) || isCIDR(v) ? '' : {{ $notAddress }}){{ $firstAddress }},
        {'ipv4Addr': 'IPv4', 'ipv6Addr': 'IPv6'}.transformList(k, family, k in p && p[k] != '', [p[k]].map(v,
          !isIP(v) && !isCIDR(v) ? k + ': ' + {{ $notAddress }} :
          v.contains(':') != (family == 'IPv6') ? k + ': ' + strings.quote(v) + ' is not an ' + family + ' address' : ''
        )[0]){{ $first }}
      ]{{ $first }}){{ $first }}
  # For each configuration, its addresses in canonical form: as written, without the length, their subnets, and the
  # first and last addresses of those, which no host can have.
  - name: addresses
    expression: >-
      variables.parameters.map(p, variables.badAddress != '' ? [[], []] :
        [dyn(p.?addresses.orValue([])), dyn(['ipv4Addr', 'ipv6Addr'].map(k, k in p && p[k] != '', p[k]))].map(l,
          l.map(a, isIP(a) ? string(ip(a)) : string(cidr(a))))
      ).map(both, both[0] + both[1].filter(a, !(a in both[0])))
  - name: hosts
    expression: variables.addresses.map(l, l.map(a, a.split('/')[0]))
  - name: subnets
    expression: >-
      variables.addresses.map(l, l.map(a, isCIDR(a) ? string(cidr(a).masked()) : ''))
  - name: edges
    expression: >-
      variables.subnets.map(l, l.map(s, s == '' || cidr(s).prefixLength() > (s.contains(':') ? 126 : 30) ? [] :
        [string(cidr(s).ip())] + (s.contains(':') ? [] : [string(cidr(s).ip()).split('.').transformList(i, n,
          string(int(n) + [255, 127, 63, 31, 15, 7, 3, 1, 0][[0, [8, cidr(s).prefixLength() - 8 * i].min()].max()])
        ).join('.')])))
  - name: badHost
    expression: >-
      variables.parameters.transformList(c, p, variables.addresses[c].transformList(i, a, [variables.hosts[c][i]].map(host,
        !ip(host).isGlobalUnicast() ?
          a + ' cannot be assigned: it must be a unicast address, and not loopback or link-local' :
        a != host && !has(p.cni) && has(p.network) ?
          a + ' has a prefix length, which network ' + p.network + ' sets; write the address alone: ' + host :
        a.endsWith('/0') || host in variables.edges[c][i] ?
          a + ' is not a host of its subnet: the prefix length must be at least 1, ' +
          "and the address must not be the subnet's first address or its IPv4 broadcast address" :
        variables.hosts[c].indexOf(host) != i ? host + ' is given twice' :
        isIP(a) != isIP(variables.addresses[c][0]) ? variables.addresses[c][0] + ' and ' + a +
          ': either all addresses need a prefix length, or none if the claim names a network' : ''
      )[0]){{ $firstAddress }}){{ $first }}
  - name: badFamily
    expression: >-
      variables.addresses.exists(l, [4, 6].exists(f, l.filter(a, isIP(a) && ip(a).family() == f).size() > 1)) ?
        'addresses: a device on a network can have at most one address of each family' : ''

  # Routes.
  - name: badRouteField
    expression: >-
      variables.parameters.map(p, p.?routes.orValue([]).map(r,
        type(r) != map ? 'must be an object with the fields to, via and metric' :
        r.exists(k, r[k] == null) ? r.filter(k, r[k] == null)[0] + {{ $null }} :
        {{ include "network-driver.celUnknownField" (list "r" "metric" "preferred" "to" "via") }}
      ){{ printf $firstIn "'routes[' + string(i) + ']: '" }}){{ $first }}
  - name: badRoute
    expression: >-
      variables.badRouteField != '' ? variables.badRouteField : variables.parameters.map(p, p.?routes.orValue([]).map(r,
        has(r.preferred) && type(r.preferred) != bool ?
          [r.preferred].map(v, '.preferred: must be true or false' + {{ $unquote }})[0] :
        !has(r.to) ? '.to: is missing' :
        type(r.to) != string ? '.to: must be a string' :
        !isIP(r.to) && !(isCIDR(r.to) && cidr(r.to) == cidr(r.to).masked()) ? [r.to].map(v,
          '.to: ' + {{ $quoted }} + ' must be an address or a CIDR without host bits, such as 10.0.0.0/8 or 0.0.0.0/0')[0] :
        has(r.preferred) && r.preferred && !r.to.endsWith('/0') ? '.preferred: only a default route can be preferred' :
        has(r.via) && type(r.via) != string ? '.via: must be a string' :
        has(r.via) && !isIP(r.via) ? [r.via].map(v, '.via: ' + {{ $quoted }} + ' must be an IP address such as 192.0.2.1')[0] :
        has(r.metric) && (type(r.metric) != int || r.metric < 0 || r.metric > 2147483647) ?
          [r.metric].map(v, '.metric: ' + {{ $notNumber }} + '0 to 2147483647' + {{ $unquote }})[0] : ''
      ){{ $firstRoute }}){{ $first }}
  # For each configuration, its routes if all are well-formed, and their destinations and keys in canonical form.
  - name: routes
    expression: >-
      variables.parameters.map(p, variables.badRoute == '' ? p.?routes.orValue([]) : [])
  - name: destinations
    expression: >-
      variables.routes.map(l, l.map(r, string(cidr(isCIDR(r.to) ? r.to : r.to + (r.to.contains(':') ? '/128' : '/32')))))
  - name: routeKeys
    expression: >-
      variables.routes.transformList(c, l, l.transformList(i, r,
        variables.destinations[c][i] + (r.?preferred.orValue(false) ? '!' : ' ') +
        (r.?metric.orValue(0) == 0 && r.to.contains(':') ? '1024' : string(r.?metric.orValue(0)))))
  - name: badNextHop
    expression: >-
      variables.routes.transformList(c, l, l.transformList(i, r, !has(r.via) ? '' : [string(ip(r.via))].map(via,
        via.contains(':') != r.to.contains(':') ? '.via: ' + via + ' is not of the family of ' + variables.destinations[c][i] :
        !ip(via).isGlobalUnicast() && !ip(via).isLinkLocalUnicast() && !ip(via).isUnspecified() ?
          '.via: ' + via + ' must be unicast or all zero' :
        via in variables.hosts[c] ? '.via: ' + via + ' is an address of the device itself; use another host of its subnet' :
        !via.contains(':') && variables.edges[c].exists(e, via in e) ?
          '.via: ' + via + ' must not be a network or broadcast address' : ''
      )[0]){{ $firstRoute }}){{ $first }}
  - name: badDestination
    expression: >-
      variables.destinations.transformList(c, l, l.transformList(i, to,
        variables.routeKeys[c].indexOf(variables.routeKeys[c][i]) != i ?
          ': there is another route to ' + to + ' with the same metric' :
        to in variables.subnets[c] ? '.to: ' + to + ' is the subnet of the address ' +
          variables.addresses[c][variables.subnets[c].indexOf(to)] + ', which has a route of its own; leave it out' : ''
      ){{ $firstRoute }}){{ $first }}

  # Parameters that exclude each other.
  - name: badWithNetwork
    expression: >-
      variables.parameters.transformList(c, p, has(p.network),
        has(p.vlan) ? 'vlan: ' + string(p.vlan) + ' cannot be combined with network ' + p.network + ', which sets the VLAN' :
        variables.routes[c].exists(r, !r.?preferred.orValue(false)) ?
          'routes: cannot be combined with network ' + p.network + ', which sets them' : ''
      ).map(m, m != '', m + '; leave one of them out'){{ $first }}
  - name: badWithDriver
    expression: >-
      variables.parameters.map(p, has(p.driver),
        has(p.podIfName) ? 'podIfName: ' + strings.quote(p.podIfName) +
          ' cannot be combined with driver vfio-pci, which leaves no interface to name; leave one of them out' :
        variables.sysctls.exists(k, k in p && p[k].size() > 0) ?
          'driver: vfio-pci leaves no interface that could have sysctls; remove one of them' :
        p.?rdma.orValue(false) ?
          "rdma: cannot be combined with driver vfio-pci, which removes the VF's RDMA device; leave one of them out" : ''
      ){{ $first }}
  - name: badWithClock
    expression: >-
      variables.parameters.exists(p, has(p.clock) && (has(p.driver) || has(p.bond))) ?
        'clock: cannot be combined with driver or bond; remove one of them' : ''
  - name: badWithBond
    expression: >-
      variables.parameters.map(p, has(p.bond),
        has(p.podIfName) && bytes(p.podIfName).size() > 13 ? 'podIfName: the name of a bond must have at most 13 bytes' :
        ['driver', 'rdma', 'keepAddresses'].map(k, k in p && p[k] != false,
          k + ': cannot be combined with bond; remove one of them'){{ $first }}){{ $first }}
  - name: badWithKept
    expression: >-
      variables.parameters.map(p, p.?keepAddresses.orValue(false),
        has(p.vlan) ? 'vlan: ' + string(p.vlan) +
          ' cannot be combined with keepAddresses, which is for physical NICs: a physical NIC cannot be confined to a VLAN' :
        has(p.driver) ? 'keepAddresses: cannot be combined with driver vfio-pci, which leaves no interface to configure' :
        ['addresses', 'routes'].map(k, k in p, k + ": cannot be combined with keepAddresses, which keeps the NIC's own"){{ $first }}
      ).map(m, m != '', m + '; leave one of them out'){{ $first }}
  - name: badWithIPv6
    expression: >-
      variables.parameters.transformList(c, p, (variables.addresses[c] + variables.destinations[c]).exists(a, a.contains(':')),
        has(p.mtu) && p.mtu < 1280 ? 'mtu: ' + string(p.mtu) + " is too low for the device's IPv6 address; use at least 1280" :
        [p.?interfaceSysctlIPv6.?disable_ipv6.orValue(0)].exists(v, v != 0 && v != '0') ?
          'interfaceSysctlIPv6: disable_ipv6 is set, but the device gets an IPv6 address; remove one of them' : ''
      ){{ $first }}

  # What a claim may not have. The devices of a bond share its addresses.
  - name: badInClaim
    expression: >-
      variables.classOnly.map(k, !variables.isClass && variables.parameters.exists(p, k in p),
        k + ': only a device class may set it; request a class that has it'){{ $first }}
  - name: badForSeveral
    expression: >-
      variables.parameters.size() == 0 || variables.parameters.exists(p, has(p.bond)) ? '' :
      ['addresses', 'ipv4Addr', 'ipv6Addr', 'mac'].map(k,
        variables.configs.exists(c, k in c.opaque.parameters && c.opaque.parameters[k] != '' &&
          variables.devices.?requests.orValue([]).exists(r,
            has(r.exactly) && (c.?requests.orValue([]).size() == 0 || r.name in c.requests) &&
            (r.exactly.?allocationMode.orValue('') == 'All' || r.exactly.?count.orValue(1) > 1))),
        (k == 'mac' ? k : 'addresses') + ': the request is for several devices (count, or allocationMode All), ' +
        'which cannot all have them; make a request for each'){{ $first }}

  - name: problem
    expression: >-
      [variables.badField, variables.badType, variables.badName, variables.badNetwork, variables.badDriver,
      variables.badClock, variables.badMAC, variables.badSysctl, variables.badBridgePort, variables.badBond,
      variables.badAddress, variables.badHost, variables.badFamily, variables.badForSeveral, variables.badRoute,
      variables.badWithNetwork, variables.badWithDriver, variables.badWithClock, variables.badWithBond,
      variables.badWithKept, variables.badInClaim, variables.badNextHop, variables.badDestination,
      variables.badWithIPv6]{{ $first }}
  validations:
  - expression: variables.problem == ''
    reason: Invalid
    messageExpression: "'parameters for the network driver: ' + variables.problem"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-parameters
  labels:
    {{- include "network-driver.labels" . | nindent 4 }}
spec:
  policyName: cilium-network-driver-parameters
  validationActions: [Deny]
{{- end }}
