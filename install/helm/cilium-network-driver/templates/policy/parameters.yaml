{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of Cilium */ -}}
{{- if and (include "network-driver.enabled" .) .Values.admissionPolicies.parameters }}
# What the agent would refuse when it prepares a claim is refused here when somebody writes it, with the same words.
# What only the agent sees: a field, address or route given twice, a VLAN for a device that has none, addresses that are no
# hosts of their subnets, routers that are in none of them, and what class and claim say together.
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
  variables:
  - name: configs
    expression: >-
      (request.resource.resource == 'deviceclasses' ? object.?spec.?config.orValue([]) :
      request.resource.resource == 'resourceclaims' ? object.?spec.?devices.?config.orValue([]) :
      object.?spec.?spec.?devices.?config.orValue([])).filter(c, has(c.opaque) && c.opaque.driver in {{ include "network-driver.celDriverNames" . }})
  - name: known
    expression: >-
      ['addresses', 'bond', 'driver', 'interfaceSysctlIPv4', 'interfaceSysctlIPv6', 'ipv4Addr', 'ipv6Addr',
      'keepAddresses', 'mac', 'mtu', 'network', 'podIfName', 'rdma', 'routes', 'vhost', 'vlan']
  - name: sysctlNames
    expression: >-
      {'interfaceSysctlIPv4':
      ['accept_local', 'accept_redirects', 'accept_source_route', 'arp_accept', 'arp_announce', 'arp_filter',
      'arp_ignore', 'arp_notify', 'drop_gratuitous_arp', 'force_igmp_version', 'forwarding',
      'ignore_routes_with_linkdown', 'promote_secondaries', 'proxy_arp', 'route_localnet', 'rp_filter',
      'secure_redirects', 'send_redirects', 'src_valid_mark'],
      'interfaceSysctlIPv6':
      ['accept_dad', 'accept_ra', 'accept_ra_defrtr', 'accept_ra_pinfo', 'accept_redirects',
      'accept_source_route', 'addr_gen_mode', 'autoconf', 'dad_transmits', 'disable_ipv6', 'forwarding',
      'hop_limit', 'ignore_routes_with_linkdown', 'keep_addr_on_down', 'ndisc_notify', 'proxy_ndp',
      'router_solicitations', 'use_tempaddr']}
  - name: objects
    expression: variables.configs.filter(c, type(c.opaque.parameters) == map)
  # Each of these is what is wrong with the first bad one, or nothing. What is quoted is cut as the agent does it: of a
  # longer message the API server would show nothing.
  - name: kind
    expression: >-
      variables.configs.filter(c, type(c.opaque.parameters) != map).map(c, 'parameters must be a JSON object')
  - name: field
    expression: >-
      [variables.objects.filter(c, c.opaque.parameters.exists(k, !(k in variables.known)))].filter(l, l.size() > 0).map(l, l[0]).map(c,
        c.opaque.parameters.filter(k, !(k in variables.known))[0]).map(k,
        'unknown field ' + strings.quote(k.size() > 64 ? k.substring(0, 64) : k) + ', allowed are ' + variables.known.filter(n, n != 'vlan').join(', ') + ' and vlan')
  - name: nulls
    expression: >-
      variables.objects.filter(c, variables.known.exists(k, k in c.opaque.parameters && c.opaque.parameters[k] == null)).map(c,
        variables.known.filter(k, k in c.opaque.parameters && c.opaque.parameters[k] == null)[0] + ': null is not a value; leave the field out')
  - name: nameTypes
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.podIfName)).map(c, c.opaque.parameters.podIfName).filter(v, v != null && type(v) != string).map(v,
        'podIfName: a JSON ' + (type(v) == bool ? 'bool' : type(v) == list ? 'array' : type(v) == map ? 'object' : 'number') + ' is not a string')
  - name: networkTypes
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.network)).map(c, c.opaque.parameters.network).filter(v, v != null && type(v) != string).map(v,
        'network: a JSON ' + (type(v) == bool ? 'bool' : type(v) == list ? 'array' : type(v) == map ? 'object' : 'number') + ' is not a string')
  - name: driverTypes
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.driver)).map(c, c.opaque.parameters.driver).filter(v, v != null && type(v) != string).map(v,
        'driver: a JSON ' + (type(v) == bool ? 'bool' : type(v) == list ? 'array' : type(v) == map ? 'object' : 'number') + ' is not a string')
  - name: vhostTypes
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.vhost)).map(c, c.opaque.parameters.vhost).filter(v, v != null && type(v) != bool).map(v,
        'vhost: a JSON ' + (type(v) == string ? 'string' : type(v) == list ? 'array' : type(v) == map ? 'object' : 'number') + ' is not a bool')
  - name: rdmaTypes
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.rdma)).map(c, c.opaque.parameters.rdma).filter(v, v != null && type(v) != bool).map(v,
        'rdma: a JSON ' + (type(v) == string ? 'string' : type(v) == list ? 'array' : type(v) == map ? 'object' : 'number') + ' is not a bool')
  - name: keepTypes
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.keepAddresses)).map(c, c.opaque.parameters.keepAddresses).filter(v, v != null && type(v) != bool).map(v,
        'keepAddresses: a JSON ' + (type(v) == string ? 'string' : type(v) == list ? 'array' : type(v) == map ? 'object' : 'number') + ' is not a bool')
  - name: drivers
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.driver)).map(c, c.opaque.parameters.driver).filter(v, type(v) == string && v != 'vfio-pci').map(v,
        'driver: ' + strings.quote(v.size() > 64 ? v.substring(0, 64) : v) + ' is not vfio-pci, the only supported driver')
  - name: vlans
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.vlan)).map(c, c.opaque.parameters.vlan).filter(v, v != null)
  - name: vlanTypes
    expression: >-
      variables.vlans.filter(v, type(v) != int).map(v,
        'vlan: ' + (type(v) == string ? (v.size() > 62 ? strings.quote(v).substring(0, 64) : strings.quote(v)) : type(v) == bool || type(v) == double ? string(v) : 'the value') +
        ' is not a whole number from 0 to 4094')
  - name: vlanRanges
    expression: >-
      variables.vlans.filter(v, type(v) == int && (v < 0 || v > 4094)).map(v,
        'vlan: ' + string(v) + ' is not in 0..4094')
  - name: names
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.podIfName)).map(c, c.opaque.parameters.podIfName).filter(v, type(v) == string)
  - name: badNames
    expression: >-
      variables.names.map(n, 'podIfName: ' + (
        n == '' ? 'must not be empty' :
        bytes(n).size() > 15 ? strings.quote(n.size() > 64 ? n.substring(0, 64) : n) + ' is ' + string(bytes(n).size()) + ' bytes long, at most 15 are allowed' :
        n in ['.', '..'] ? strings.quote(n) + ' is not an interface name' :
        n in ['lo', 'eth0'] ? strings.quote(n) + ' is taken in every pod' :
        n in ['all', 'default'] ? strings.quote(n) + " means every interface in the kernel's settings (/proc/sys/net/ipv4/conf)" :
        n.matches('[^\\p{L}\\p{M}\\p{N}\\p{P}\\p{S}]|[/:%\\x{FFFD}]') ?
          strings.quote(n) + " contains '" + n.find('[^\\p{L}\\p{M}\\p{N}\\p{P}\\p{S}]|[/:%\\x{FFFD}]') + "', which an interface name must not" : '')).filter(m, m != 'podIfName: ')
  - name: networks
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.network)).map(c, c.opaque.parameters.network).filter(v, type(v) == string &&
        (v.size() > 63 || !v.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'))).map(v,
        'network: ' + strings.quote(v.size() > 64 ? v.substring(0, 64) : v) + " is not the name of a network: at most 63 lower case letters, digits and '-', " +
        'beginning and ending with a letter or digit, are allowed')
  - name: listForms
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.addresses)).map(c, c.opaque.parameters.addresses).filter(v, v != null &&
        (type(v) != list || v.size() < 1 || v.size() > 16)).map(v, 'addresses: must be a list of 1 to 16 addresses') +
      variables.objects.filter(c, has(c.opaque.parameters.routes)).map(c, c.opaque.parameters.routes).filter(v, v != null &&
        (type(v) != list || v.size() < 1 || v.size() > 64)).map(v, 'routes: must be a list of 1 to 64 routes')
  - name: withAddresses
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.addresses) && type(c.opaque.parameters.addresses) == list && c.opaque.parameters.addresses.size() <= 16)
  - name: badAddresses
    expression: >-
      variables.withAddresses.map(c, c.opaque.parameters.addresses.transformList(i, a, 'addresses[' + string(i) + ']: ' + (
        type(a) != string ? 'must be a string' :
        !(isIP(a) ? ip.isCanonical(a) : isCIDR(a) && string(cidr(a)) == a) ? strings.quote(a.size() > 64 ? a.substring(0, 64) : a) +
          ' is not an address in canonical form: write 192.0.2.10 with a network; without a network, add ' +
          'the prefix length of its subnet, such as 192.0.2.10/24' :
        !(isIP(a) ? ip(a) : cidr(a).ip()).isGlobalUnicast() ? a +
          ' cannot be assigned: it must be a unicast address, and not loopback or link-local' :
        isCIDR(a) && has(c.opaque.parameters.network) && type(c.opaque.parameters.network) == string ? a +
          ' has a prefix length, which network ' + c.opaque.parameters.network + ' sets; write the address alone' : '')
        ).filter(m, !m.endsWith(']: '))).filter(l, l.size() > 0).map(l, l[0])
  - name: badFamilies
    expression: >-
      variables.withAddresses.filter(c, [4, 6].exists(f, c.opaque.parameters.addresses.filter(a, type(a) == string && isIP(a) && ip(a).family() == f).size() > 1)).map(c,
        'addresses: a device on a network can have at most one address of each family')
  # The devices of a bond share its addresses.
  - name: severalDevices
    expression: >-
      (request.resource.resource == 'resourceclaims' ? [object.spec] : request.resource.resource == 'resourceclaimtemplates' ? [object.spec.spec] : []).map(s,
        ['addresses', 'ipv4Addr', 'ipv6Addr', 'mac'].filter(k, !variables.objects.exists(c, has(c.opaque.parameters.bond)) &&
          variables.objects.exists(c, k in c.opaque.parameters && c.opaque.parameters[k] != '' && s.?devices.?requests.orValue([]).exists(r, has(r.exactly) &&
            (c.?requests.orValue([]).size() == 0 || r.name in c.requests) &&
            (r.exactly.?allocationMode.orValue('') == 'All' || r.exactly.?count.orValue(1) > 1))))).filter(l, l.size() > 0).map(l,
        (l[0] == 'mac' ? 'mac' : 'addresses') + ': the request is for several devices (count, or allocationMode All), which cannot all have them; make a request for each')
  - name: badRoutes
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.routes)).map(c, c.opaque.parameters.routes).filter(v, type(v) == list && v.size() <= 64).map(l,
        l.transformList(i, r, 'routes[' + string(i) + ']' + (
        type(r) != map ? ': must be an object with the fields to, via and metric' :
        r.exists(k, !(k in ['metric', 'preferred', 'to', 'via'])) ? r.filter(k, !(k in ['metric', 'preferred', 'to', 'via'])).map(k,
          ': unknown field ' + strings.quote(k.size() > 64 ? k.substring(0, 64) : k) + ', allowed are metric, preferred, to and via')[0] :
        r.exists(k, r[k] == null) ? ': ' + r.filter(k, r[k] == null)[0] + ': null is not a value; leave the field out' :
        has(r.preferred) && type(r.preferred) != bool ? '.preferred: must be true or false' :
        !has(r.to) ? '.to: is missing' :
        type(r.to) != string ? '.to: must be a string' :
        !isCIDR(r.to) || string(cidr(r.to).masked()) != r.to ? '.to: ' + strings.quote(r.to.size() > 64 ? r.to.substring(0, 64) : r.to) +
          ' is not a subnet in canonical form without host bits, such as 198.51.100.0/24' :
        has(r.preferred) && r.preferred && !r.to.endsWith('/0') ? '.preferred: only a default route can be preferred' :
        !has(r.via) ? (has(r.preferred) && r.preferred ? '' : '.via: is missing') :
        type(r.via) != string ? '.via: must be a string' :
        !isIP(r.via) || !ip.isCanonical(r.via) ? '.via: ' + strings.quote(r.via.size() > 64 ? r.via.substring(0, 64) : r.via) +
          ' is not an address in canonical form, such as 192.0.2.1' :
        has(r.metric) && (type(r.metric) != int || r.metric < 0 || r.metric > 2147483647) ? '.metric: ' +
          (type(r.metric) == string ? (r.metric.size() > 62 ? strings.quote(r.metric).substring(0, 64) : strings.quote(r.metric)) :
          type(r.metric) == bool || type(r.metric) == double || type(r.metric) == int ? string(r.metric) : 'the value') + ' is not a whole number from 0 to 2147483647' :
        ip(r.via).family() != cidr(r.to).ip().family() ? '.via: ' + r.via + ' is not of the family of ' + r.to : ''))
        .filter(m, !m.endsWith(']'))).filter(l, l.size() > 0).map(l, l[0])
  - name: together
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.network) && type(c.opaque.parameters.network) == string &&
        has(c.opaque.parameters.vlan) && type(c.opaque.parameters.vlan) == int).map(c,
        'vlan: ' + string(c.opaque.parameters.vlan) + ' cannot be combined with network ' + c.opaque.parameters.network +
        ', which sets the VLAN; leave one of them out') +
      variables.objects.filter(c, has(c.opaque.parameters.network) && type(c.opaque.parameters.network) == string &&
        has(c.opaque.parameters.routes) && type(c.opaque.parameters.routes) == list &&
        c.opaque.parameters.routes.exists(r, type(r) != map || !has(r.preferred) || r.preferred != true)).map(c,
        'routes: cannot be combined with network ' + c.opaque.parameters.network + ', which sets them; leave one of them out')
  - name: linkless
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.driver) && type(c.opaque.parameters.driver) == string &&
        has(c.opaque.parameters.podIfName) && type(c.opaque.parameters.podIfName) == string).map(c,
        'podIfName: ' + strings.quote(c.opaque.parameters.podIfName) + ' cannot be combined with driver ' + c.opaque.parameters.driver +
        ', which leaves no interface to name; leave one of them out')
  - name: driven
    expression: >-
      variables.objects.map(c, c.opaque.parameters).filter(p, has(p.driver) && type(p.driver) == string &&
        variables.sysctlNames.exists(k, k in p && type(p[k]) == map && p[k].size() > 0)).map(p,
        'driver: ' + p.driver + ' leaves no interface that could have sysctls; remove one of them')
  - name: macs
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.mac)).map(c, c.opaque.parameters.mac).map(v, 'mac: ' + (
        type(v) != string ? 'must be a string' :
        v.size() > 17 || !v.matches('^(?i)([0-9a-f]{2}(:[0-9a-f]{2}){5}|[0-9a-f]{2}(-[0-9a-f]{2}){5}|[0-9a-f]{4}([.][0-9a-f]{4}){2}|[0-9a-f]{12})$') ?
          strings.quote(v.size() > 64 ? v.substring(0, 64) : v) + ' is not a MAC address such as 02:00:5e:10:00:01' :
        v.matches('^.[13579bdfBDF]') ? v + ' is a multicast address; the first byte must be even, such as 02' :
        v.matches('^[0:.-]+$') ? v + ' is all zero; choose another address or leave the field out' : '')).filter(m, m != 'mac: ')
  - name: mtus
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.mtu)).map(c, c.opaque.parameters.mtu).filter(v,
        type(v) != int || v < 68 || v > 65535).map(v, 'mtu: must be a whole number from 68 to 65535, without quotes')
  - name: familyAddresses
    expression: >-
      variables.objects.map(c, c.opaque.parameters).map(p, ['4', '6'].filter(f, ('ipv' + f + 'Addr') in p).map(f,
        [p['ipv' + f + 'Addr']].map(a, 'ipv' + f + 'Addr: ' + (
        type(a) != string ? 'must be a string' :
        a == '' || a.size() <= 64 && (isIP(a) ? string(ip(a).family()) == f : isCIDR(a) && string(cidr(a).ip().family()) == f) ? '' :
        strings.quote(a.size() > 64 ? a.substring(0, 64) : a) + ' is not an IPv' + f + ' address'))[0]
        ).filter(m, !m.endsWith('Addr: '))).filter(l, l.size() > 0).map(l, l[0])
  - name: sysctls
    expression: >-
      variables.objects.map(c, c.opaque.parameters).map(p, variables.sysctlNames.filter(f, f in p).map(f, f + ': ' + (
        type(p[f]) != map ? 'must be an object of sysctl names and values' :
        p[f].exists(k, !(k in variables.sysctlNames[f])) ? 'only these sysctls are allowed: ' + variables.sysctlNames[f].join(', ') +
          '; remove ' + p[f].filter(k, !(k in variables.sysctlNames[f])).map(k, strings.quote(k.size() > 64 ? k.substring(0, 64) : k))[0] :
        (p[f].filter(k, type(p[f][k]) != string && type(p[f][k]) != int || !string(p[f][k]).matches('^(-1|0|[1-9][0-9]{0,2})$')).map(k,
          'a value must be a whole number from -1 to 999; correct ' + k) + [''])[0])
        ).filter(m, !m.endsWith(': '))).filter(l, l.size() > 0).map(l, l[0])
  - name: bonds
    expression: >-
      variables.objects.map(c, c.opaque.parameters).filter(p, has(p.bond)).map(p,
        type(p.bond) != map ? 'bond: must be an object such as {mode: ActiveBackup}' :
        p.bond.exists(k, !(k in ['allowSamePF', 'mode'])) ? p.bond.filter(k, !(k in ['allowSamePF', 'mode'])).map(k,
          'bond: unknown field ' + strings.quote(k.size() > 64 ? k.substring(0, 64) : k) + ', allowed are allowSamePF and mode')[0] :
        !has(p.bond.mode) || !(p.bond.mode in ['ActiveBackup', 'active-backup']) ? 'bond: mode must be ActiveBackup' :
        has(p.bond.allowSamePF) && type(p.bond.allowSamePF) != bool ? 'bond: allowSamePF must be true or false' :
        has(p.podIfName) && type(p.podIfName) == string && bytes(p.podIfName).size() > 13 ? 'podIfName: the name of a bond must have at most 13 bytes' :
        (['mac', 'driver', 'rdma', 'keepAddresses'].filter(k, k in p && p[k] != false).map(k,
          k + ': cannot be combined with bond; remove one of them') + [''])[0]).filter(m, m != '')
  - name: verbs
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.driver) && type(c.opaque.parameters.driver) == string &&
        has(c.opaque.parameters.rdma) && c.opaque.parameters.rdma == true).map(c,
        'rdma: cannot be combined with driver ' + c.opaque.parameters.driver +
        ', which removes the VF\'s RDMA device; leave one of them out')
  - name: kept
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.keepAddresses) && c.opaque.parameters.keepAddresses == true).map(c,
        has(c.opaque.parameters.vlan) && type(c.opaque.parameters.vlan) == int ? 'vlan: ' + string(c.opaque.parameters.vlan) +
          ' cannot be combined with keepAddresses, which is for physical NICs: a physical NIC cannot be confined to a VLAN; leave one of them out' :
        has(c.opaque.parameters.driver) && type(c.opaque.parameters.driver) == string ? 'keepAddresses: cannot be combined with driver ' +
          c.opaque.parameters.driver + ', which leaves no interface to configure; leave one of them out' :
        has(c.opaque.parameters.addresses) && type(c.opaque.parameters.addresses) == list ?
          'addresses: cannot be combined with keepAddresses, which keeps the NIC\'s own; leave one of them out' :
        has(c.opaque.parameters.routes) && type(c.opaque.parameters.routes) == list ?
          'routes: cannot be combined with keepAddresses, which keeps the NIC\'s own; leave one of them out' : '').filter(m, m != '')
  - name: problems
    expression: >-
      variables.kind + variables.field + variables.nulls + variables.nameTypes + variables.networkTypes + variables.driverTypes + variables.vhostTypes + variables.rdmaTypes + variables.keepTypes + variables.vlanTypes + variables.vlanRanges + variables.badNames + variables.networks + variables.drivers +
      variables.listForms + variables.badAddresses + variables.badFamilies + variables.severalDevices + variables.badRoutes + variables.together + variables.linkless + variables.driven + variables.macs + variables.mtus +
      variables.familyAddresses + variables.sysctls + variables.bonds + variables.verbs + variables.kept
  validations:
  - expression: variables.problems.size() == 0
    reason: Invalid
    messageExpression: "'parameters for the network driver: ' + variables.problems[0]"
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
