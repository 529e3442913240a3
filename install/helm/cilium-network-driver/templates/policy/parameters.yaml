{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* Copyright Authors of Cilium */ -}}
{{- if and (include "network-driver.enabled" .) .Values.admissionPolicies.parameters }}
{{- /* The ends of messages that show the value v corrected, as packages types and ipspec word them. */}}
{{- $unquote := "(type(v) == string && v.matches('^(0|[1-9][0-9]{0,9}|true|false)$') ? '; remove the quotes and write ' + v : '')" }}
{{- $quoted := "strings.quote(v.size() > 64 ? v.substring(0, 64) : v)" }}
{{- $address := "[v.find('[0-9A-Fa-f:.]+')].map(a, isIP(a) ? '; write ' + string(ip(a)) : '')[0]" }}
{{- $prefix := "v.size() < 32 && v.matches('^[0-9.]+[ /](255[.]){1,3}(255|254|252|248|240|224|192|128|0)([.]0){0,2}$') ? v.find('[0-9.]+') + '/' + string(v.find('[0-9.]+$').split('.', 4).map(n, [0, 128, 192, 224, 240, 248, 252, 254, 255].indexOf(int(n))).sum()) : v.find('[0-9A-Fa-f:./]+')" }}
{{- $withLength := printf "[%s].map(s, isCIDR(s) ? '; write ' + string(cidr(s)) : %s)[0]" $prefix $address }}
# What the agent would refuse when it prepares a claim is refused here when somebody writes it, with the same words.
# What only the agent sees: a field given twice, a VLAN for a device that has none, and what class, claim and network
# say together.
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
      ['addresses', 'bond', 'bridgePort', 'clock', 'cni', 'driver', 'interfaceSysctlIPv4', 'interfaceSysctlIPv6', 'ipv4Addr', 'ipv6Addr',
      'keepAddresses', 'mac', 'mtu', 'network', 'podIfName', 'rdma', 'rdmaEnv', 'routes', 'vhost', 'vlan']
  - name: sysctlNames
    expression: >-
      {'interfaceSysctlIPv4':
      ['accept_local', 'accept_redirects', 'accept_source_route', 'arp_accept', 'arp_announce', 'arp_filter',
      'arp_ignore', 'arp_notify', 'drop_gratuitous_arp', 'force_igmp_version', 'forwarding',
      'ignore_routes_with_linkdown', 'promote_secondaries', 'proxy_arp', 'route_localnet', 'rp_filter',
      'secure_redirects', 'send_redirects', 'src_valid_mark'],
      'interfaceSysctlIPv6':
      ['accept_dad', 'accept_ra', 'accept_ra_defrtr', 'accept_ra_pinfo',
      'accept_ra_rt_info_max_plen', 'accept_ra_rt_info_min_plen', 'accept_ra_rtr_pref', 'accept_redirects',
      'accept_source_route', 'addr_gen_mode', 'autoconf', 'dad_transmits', 'disable_ipv6', 'forwarding',
      'hop_limit', 'ignore_routes_with_linkdown', 'keep_addr_on_down', 'ndisc_notify', 'proxy_ndp',
      'router_solicitations', 'use_tempaddr']}
  - name: objects
    expression: variables.configs.filter(c, type(c.opaque.parameters) == map)
  - name: parameters
    expression: variables.objects.map(c, c.opaque.parameters)
  # Each of these is what is wrong with the first bad one, or nothing. What is quoted is cut as the agent does it: of a
  # longer message the API server would show nothing.
  - name: kind
    expression: >-
      variables.configs.filter(c, type(c.opaque.parameters) != map).map(c, 'parameters must be a JSON object')
  - name: field
    expression: >-
      [variables.objects.filter(c, c.opaque.parameters.exists(k, !(k in variables.known)))].filter(l, l.size() > 0).map(l, l[0]).map(c,
        c.opaque.parameters.filter(k, !(k in variables.known))[0]).map(k,
        k in ['ipPool', 'ip-pool', 'networkConfig'] ? k + ': is not supported; create a CiliumNetworkDriverNetwork and name it in network' :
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
        'vhost: a JSON ' + (type(v) == string ? 'string' : type(v) == list ? 'array' : type(v) == map ? 'object' : 'number') + ' is not a bool' +
        {{ $unquote }})
  - name: rdmaTypes
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.rdma)).map(c, c.opaque.parameters.rdma).filter(v, v != null && type(v) != bool).map(v,
        'rdma: a JSON ' + (type(v) == string ? 'string' : type(v) == list ? 'array' : type(v) == map ? 'object' : 'number') + ' is not a bool' +
        {{ $unquote }})
  - name: rdmaEnvTypes
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.rdmaEnv)).map(c, c.opaque.parameters.rdmaEnv).filter(v, v != null && type(v) != bool).map(v,
        'rdmaEnv: a JSON ' + (type(v) == string ? 'string' : type(v) == list ? 'array' : type(v) == map ? 'object' : 'number') + ' is not a bool' +
        {{ $unquote }})
  - name: keepTypes
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.keepAddresses)).map(c, c.opaque.parameters.keepAddresses).filter(v, v != null && type(v) != bool).map(v,
        'keepAddresses: a JSON ' + (type(v) == string ? 'string' : type(v) == list ? 'array' : type(v) == map ? 'object' : 'number') + ' is not a bool' +
        {{ $unquote }})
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
        ' is not a whole number from 0 to 4094' + {{ $unquote }})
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
        n in ['lo', 'eth0'] ? strings.quote(n) + ' is reserved: every pod has it' :
        n in ['all', 'default'] ? strings.quote(n) + " is reserved: it means every interface in the kernel's settings (/proc/sys/net/ipv4/conf)" :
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
      variables.withAddresses.map(c, c.opaque.parameters.addresses.transformList(i, v, type(v) != string || !isIP(v) && !isCIDR(v),
        'addresses[' + string(i) + ']: ' + (type(v) != string ? 'must be a string' : {{ $quoted }} + ' must be an IP address' +
          {{ $withLength }}))).filter(l, l.size() > 0).map(l, l[0])
  # For each configuration, its well-formed addresses in canonical form: as written, without the length, their subnets,
  # and the first and last addresses of those, which no host can have.
  - name: addresses
    expression: >-
      variables.parameters.map(p, [dyn(has(p.addresses) && type(p.addresses) == list && p.addresses.size() <= 16 ? p.addresses : []),
        dyn(['ipv4Addr', 'ipv6Addr'].filter(k, k in p).map(k, p[k]))].map(l, l.filter(a, type(a) == string && (isIP(a) || isCIDR(a))).map(a,
        isIP(a) ? string(ip(a)) : string(cidr(a))))).map(both, both[0] + both[1].filter(a, !(a in both[0])))
  - name: hosts
    expression: variables.addresses.map(l, l.map(a, a.split('/')[0]))
  - name: subnets
    expression: >-
      variables.addresses.map(l, l.map(a, isCIDR(a) ? string(cidr(a).masked()) : ''))
  - name: edges
    expression: >-
      variables.subnets.map(l, l.map(s, s == '' || cidr(s).prefixLength() > (s.contains(':') ? 126 : 30) ? [] :
        [string(cidr(s).ip())] + (s.contains(':') ? [] : [string(cidr(s).ip()).split('.').transformList(i, n, string(int(n) +
        [255, 127, 63, 31, 15, 7, 3, 1, 0][[0, [8, cidr(s).prefixLength() - 8 * i].min()].max()])).join('.')])))
  - name: badHosts
    expression: >-
      variables.parameters.transformList(c, p, variables.addresses[c].transformList(i, a, [variables.hosts[c][i]].map(host, 'addresses[' + string(i) + ']: ' + (
        !ip(host).isGlobalUnicast() ? a + ' cannot be assigned: it must be a unicast address, and not loopback or link-local' :
        a != host && !has(p.cni) && has(p.network) && type(p.network) == string ? a +
          ' has a prefix length, which network ' + p.network + ' sets; write the address alone: ' + host :
        a.endsWith('/0') || host in variables.edges[c][i] ? a + ' is not a host of its subnet: the prefix length must be at least 1, ' +
          "and the address must not be the subnet's first address or its IPv4 broadcast address" :
        variables.hosts[c].indexOf(host) != i ? host + ' is given twice' :
        isIP(a) != isIP(variables.addresses[c][0]) ? variables.addresses[c][0] + ' and ' + a +
          ': either all addresses need a prefix length, or none if the claim names a network' : ''))[0]
        ).filter(m, !m.endsWith(']: '))).filter(l, l.size() > 0).map(l, l[0])
  - name: badFamilies
    expression: >-
      variables.addresses.filter(l, [4, 6].exists(f, l.filter(a, isIP(a) && ip(a).family() == f).size() > 1)).map(l,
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
        has(r.preferred) && type(r.preferred) != bool ? '.preferred: must be true or false' +
          [r.preferred].map(v, {{ $unquote }})[0] :
        !has(r.to) ? '.to: is missing' :
        type(r.to) != string ? '.to: must be a string' :
        !isIP(r.to) && !(isCIDR(r.to) && cidr(r.to) == cidr(r.to).masked()) ? [r.to].map(v, '.to: ' + {{ $quoted }} +
          ' must be an address or a CIDR without host bits' + (v == 'default' ? '; write 0.0.0.0/0 or ::/0' :
          [{{ $prefix }}].map(s, isCIDR(s) ? '; write ' + string(cidr(s).masked()) : '')[0]))[0] :
        has(r.preferred) && r.preferred && !r.to.endsWith('/0') ? '.preferred: only a default route can be preferred' :
        has(r.via) && type(r.via) != string ? '.via: must be a string' :
        has(r.via) && !isIP(r.via) ? [r.via].map(v, '.via: ' + {{ $quoted }} + ' must be an IP address' +
          {{ $address }})[0] :
        has(r.metric) && (type(r.metric) != int || r.metric < 0 || r.metric > 2147483647) ? '.metric: ' +
          (type(r.metric) == string ? (r.metric.size() > 62 ? strings.quote(r.metric).substring(0, 64) : strings.quote(r.metric)) :
          type(r.metric) == bool || type(r.metric) == double || type(r.metric) == int ? string(r.metric) : 'the value') + ' is not a whole number from 0 to 2147483647' +
          [r.metric].map(v, {{ $unquote }})[0] : ''))
        .filter(m, !m.endsWith(']'))).filter(l, l.size() > 0).map(l, l[0])
  # For each configuration, its routes if all are well-formed, and their destinations and keys in canonical form.
  - name: routes
    expression: >-
      variables.parameters.map(p, variables.badRoutes.size() == 0 && has(p.routes) && type(p.routes) == list && p.routes.size() <= 64 ? p.routes : [])
  - name: destinations
    expression: >-
      variables.routes.map(l, l.map(r, string(cidr(isCIDR(r.to) ? r.to : r.to + (r.to.contains(':') ? '/128' : '/32')))))
  - name: routeKeys
    expression: >-
      variables.routes.transformList(c, l, l.transformList(i, r, variables.destinations[c][i] + (r.?preferred.orValue(false) ? '!' : ' ') +
        (r.?metric.orValue(0) == 0 && r.to.contains(':') ? '1024' : string(r.?metric.orValue(0)))))
  - name: routesTwice
    expression: >-
      variables.routeKeys.transformList(c, l, l.transformList(i, k, l.indexOf(k) != i,
        'routes[' + string(i) + ']: there is another route to ' + variables.destinations[c][i] + ' with the same metric')).filter(l, l.size() > 0).map(l, l[0])
  - name: badNextHops
    expression: >-
      variables.routes.transformList(c, l, l.transformList(i, r, has(r.via), [string(ip(r.via))].map(via, 'routes[' + string(i) + '].via: ' + via + (
        via.contains(':') != r.to.contains(':') ? ' is not of the family of ' + variables.destinations[c][i] :
        !ip(via).isGlobalUnicast() && !ip(via).isLinkLocalUnicast() && !ip(via).isUnspecified() ? ' must be unicast or all zero' :
        via in variables.hosts[c] ? ' is an address of the device itself; use another host of its subnet' :
        !via.contains(':') && variables.edges[c].exists(e, via in e) ? ' must not be a network or broadcast address' : '.'))[0]
        ).filter(m, !m.endsWith('.'))).filter(l, l.size() > 0).map(l, l[0])
  - name: subnetRoutes
    expression: >-
      variables.destinations.transformList(c, l, l.transformList(i, to, to in variables.subnets[c],
        'routes[' + string(i) + '].to: ' + to + ' is the subnet of the address ' + variables.addresses[c][variables.subnets[c].indexOf(to)] +
        ', which has a route of its own; leave it out')).filter(l, l.size() > 0).map(l, l[0])
  - name: withoutIPv6
    expression: >-
      variables.parameters.transformList(c, p, (variables.addresses[c] + variables.destinations[c]).exists(a, a.contains(':')),
        has(p.mtu) && type(p.mtu) == int && p.mtu < 1280 ? 'mtu: ' + string(p.mtu) + " is too low for the device's IPv6 address; use at least 1280" :
        has(p.interfaceSysctlIPv6) && type(p.interfaceSysctlIPv6) == map && has(p.interfaceSysctlIPv6.disable_ipv6) &&
          p.interfaceSysctlIPv6.disable_ipv6 != 0 && p.interfaceSysctlIPv6.disable_ipv6 != '0' ?
          'interfaceSysctlIPv6: disable_ipv6 is set, but the device gets an IPv6 address; remove one of them' : '').filter(m, m != '')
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
      variables.parameters.filter(p, has(p.driver) && type(p.driver) == string &&
        variables.sysctlNames.exists(k, k in p && type(p[k]) == map && p[k].size() > 0)).map(p,
        'driver: ' + p.driver + ' leaves no interface that could have sysctls; remove one of them')
  - name: macs
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.mac)).map(c, c.opaque.parameters.mac).map(v, 'mac: ' + (
        type(v) != string ? 'must be a string' :
        v.size() > 17 || !v.matches('^(?i)([0-9a-f]{1,2}(:[0-9a-f]{1,2}){5}|[0-9a-f]{2}(-[0-9a-f]{2}){5}|[0-9a-f]{4}([.][0-9a-f]{4}){2}|[0-9a-f]{12})$') ?
          strings.quote(v.size() > 64 ? v.substring(0, 64) : v) + ' is not a MAC address such as 02:00:5e:10:00:01' :
        v.matches('^([^:][13579bdfBDF]|[13579bdfBDF]:)') ? v + ' is a multicast address; the first byte must be even, such as 02' :
        v.matches('^[0:.-]+$') ? v + ' is all zero; choose another address or leave the field out' : '')).filter(m, m != 'mac: ')
  # The converter and the webhook write this parameter, and the webhook and the agent check its content.
  - name: cnis
    expression: >-
      variables.parameters.filter(p, has(p.cni) && type(p.cni) != map).map(p, 'cni: must be an object such as {plugin: macvlan}')
  - name: mtus
    expression: >-
      variables.objects.filter(c, has(c.opaque.parameters.mtu)).map(c, c.opaque.parameters.mtu).filter(v,
        type(v) != int || v < 68 || v > 65535).map(v, 'mtu: must be a whole number from 68 to 65535' +
        {{ $unquote }})
  - name: familyAddresses
    expression: >-
      variables.parameters.map(p, ['4', '6'].filter(f, ('ipv' + f + 'Addr') in p).map(f,
        [p['ipv' + f + 'Addr']].map(v, 'ipv' + f + 'Addr: ' + (
        type(v) != string ? 'must be a string' :
        v == '' ? '' :
        !isIP(v) && !isCIDR(v) ? {{ $quoted }} + ' must be an IP address' +
          {{ $withLength }} :
        v.contains(':') == (f == '6') ? '' : strings.quote(v) + ' is not an IPv' + f + ' address'))[0]
        ).filter(m, !m.endsWith('Addr: '))).filter(l, l.size() > 0).map(l, l[0])
  - name: sysctls
    expression: >-
      variables.parameters.map(p, variables.sysctlNames.filter(f, f in p).map(f, f + ': ' + (
        type(p[f]) != map ? 'must be an object of sysctl names and values' :
        p[f].exists(k, !(k in variables.sysctlNames[f])) ? 'only these sysctls are allowed: ' + variables.sysctlNames[f].join(', ') +
          '; remove ' + p[f].filter(k, !(k in variables.sysctlNames[f])).map(k, strings.quote(k.size() > 64 ? k.substring(0, 64) : k))[0] :
        (p[f].filter(k, type(p[f][k]) != string && type(p[f][k]) != int || !string(p[f][k]).matches('^(-1|0|[1-9][0-9]{0,2})$')).map(k,
          'a value must be a whole number from -1 to 999; correct ' + k) +
          p[f].filter(k, (type(p[f][k]) == string || type(p[f][k]) == int) && (k == 'addr_gen_mode' && !(string(p[f][k]) in ['0', '1', '3']) ||
            k == 'hop_limit' && !string(p[f][k]).matches('^([1-9][0-9]?|1[0-9][0-9]|2[0-4][0-9]|25[0-5])$'))).map(k,
          'hop_limit must be 1 to 255, and addr_gen_mode 0, 1 or 3') + [''])[0])
        ).filter(m, !m.endsWith(': '))).filter(l, l.size() > 0).map(l, l[0])
  - name: bridgePorts
    expression: >-
      variables.parameters.filter(p, has(p.bridgePort)).map(p, p.bridgePort).map(b, 'bridgePort: ' + (
        type(b) != map ? 'must be an object such as {isolated: true}' :
        (b.filter(k, !(k in ['hairpin', 'isolated', 'spoofCheck', 'taggedOnly', 'trunk'])).map(v,
          'unknown field ' + {{ $quoted }} + ', allowed are hairpin, isolated, spoofCheck, taggedOnly and trunk') + [
        has(b.trunk) && (type(b.trunk) != list || b.trunk.size() < 1 || b.trunk.size() > 128 || b.trunk.exists(v,
          type(v) != int && type(v) != string || !string(v).matches('^[1-9][0-9]{0,3}(-[1-9][0-9]{0,3})?$') ||
          !(string(v).split('-').map(n, int(n)) + [4094]).isSorted())) ?
          'trunk must be a list of 1 to 128 VLANs or ranges within 1-4094, such as [10, 20-30]' :
        b.exists(k, k != 'trunk' && type(b[k]) != bool) ? 'hairpin, isolated, spoofCheck and taggedOnly must be true or false' :
        has(b.taggedOnly) && b.taggedOnly && !has(b.trunk) ? 'taggedOnly needs a trunk' : ''])[0])).filter(m, m != 'bridgePort: ')
  - name: bonds
    expression: >-
      variables.parameters.filter(p, has(p.bond)).map(p,
        type(p.bond) != map ? 'bond: must be an object such as {mode: ActiveBackup}' :
        p.bond.exists(k, !(k in ['allowSamePF', 'fixedMAC', 'mode'])) ? p.bond.filter(k, !(k in ['allowSamePF', 'fixedMAC', 'mode'])).map(k,
          'bond: unknown field ' + strings.quote(k.size() > 64 ? k.substring(0, 64) : k) + ', allowed are allowSamePF, fixedMAC and mode')[0] :
        !has(p.bond.mode) || !(p.bond.mode in ['ActiveBackup', 'active-backup', 'BalanceXOR', 'balance-xor', '802.3ad', 'LACP']) ?
          'bond: mode must be ActiveBackup, BalanceXOR or 802.3ad' :
        has(p.bond.fixedMAC) && type(p.bond.fixedMAC) != bool ? 'bond: fixedMAC must be true or false' :
        has(p.bond.allowSamePF) && type(p.bond.allowSamePF) != bool ? 'bond: allowSamePF must be true or false' :
        has(p.bond.fixedMAC) && !p.bond.fixedMAC && !(p.bond.mode in ['ActiveBackup', 'active-backup']) ?
          'bond: fixedMAC can be false only in the mode ActiveBackup' :
        has(p.bond.allowSamePF) && p.bond.allowSamePF &&
          (has(p.mac) || has(p.bond.fixedMAC) && p.bond.fixedMAC || !(p.bond.mode in ['ActiveBackup', 'active-backup'])) ?
          'bond: members with one MAC address cannot share a PF; remove allowSamePF' :
        has(p.podIfName) && type(p.podIfName) == string && bytes(p.podIfName).size() > 13 ? 'podIfName: the name of a bond must have at most 13 bytes' :
        (['driver', 'rdma', 'keepAddresses'].filter(k, k in p && p[k] != false).map(k,
          k + ': cannot be combined with bond; remove one of them') + [''])[0]).filter(m, m != '')
  - name: clocks
    expression: >-
      variables.parameters.filter(p, has(p.clock)).map(p, 'clock: ' + (
        !(p.clock in ['Read', 'Steer']) ? 'must be Read or Steer' :
        has(p.driver) || has(p.bond) ? 'cannot be combined with driver or bond; remove one of them' :
        request.resource.resource != 'deviceclasses' ? 'only a device class may set it; request a class that has it' : '')
        ).filter(m, m != 'clock: ')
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
      variables.kind + variables.field + variables.nulls + variables.cnis + variables.nameTypes + variables.networkTypes + variables.driverTypes + variables.vhostTypes + variables.rdmaTypes + variables.rdmaEnvTypes + variables.keepTypes + variables.vlanTypes + variables.vlanRanges + variables.badNames + variables.networks + variables.drivers +
      variables.listForms + variables.badAddresses + variables.badHosts + variables.badFamilies + variables.severalDevices + variables.badRoutes + variables.together + variables.linkless + variables.driven + variables.macs + variables.mtus +
      variables.familyAddresses + variables.sysctls + variables.bridgePorts + variables.clocks + variables.bonds + variables.verbs + variables.kept +
      variables.badNextHops + variables.routesTwice + variables.subnetRoutes + variables.withoutIPv6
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
