// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package oracle

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// object is a JSON object.
type object = map[string]any

// element is an element of the networks annotation.
type element struct {
	Name         string   `json:"name"`
	Interface    string   `json:"interface,omitempty"`
	IPs          []string `json:"ips,omitempty"`
	MAC          string   `json:"mac,omitempty"`
	Gateway      []string `json:"gateway,omitempty"`
	DefaultRoute []string `json:"default-route,omitempty"`
}

// attachment is one interface of the pod.
type attachment struct {
	Element element
	Plugins []object
	// HostAddresses are those of the NIC that a host-device plugin moves.
	HostAddresses []string `json:",omitempty"`
	ifName        string
	// prefixes start the addresses of its subnets, such as "10.1.0." and "fd00:1::".
	prefixes []string
}

// plugin returns the configuration of a plugin, or nil.
func (a *attachment) plugin(kind string) object {
	for _, p := range a.Plugins {
		if p["type"] == kind {
			return p
		}
	}
	return nil
}

func (a *attachment) ipam() object {
	ipam, _ := a.Plugins[0]["ipam"].(object)
	return ipam
}

func (a *attachment) config() string {
	return encode(object{"cniVersion": "1.1.0", "name": a.Element.Name, "plugins": a.Plugins})
}

func encode(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return string(text)
}

// testCase is a pod with its networks.
type testCase struct {
	Attachments []*attachment
	// DualStack gives eth0 an IPv6 address and default route.
	DualStack bool
	// NodeOnLAN gives the parents of subinterfaces the address nodeHost in each of their pods' subnets.
	NodeOnLAN bool
	// Sysctls are those of the pod's securityContext.
	Sysctls []corev1.Sysctl
	// Order is the order in which the agent attaches the devices.
	Order []int
}

func (c *testCase) hasDefaultRoute() bool {
	return slices.ContainsFunc(c.Attachments, func(a *attachment) bool { return a.Element.DefaultRoute != nil })
}

func (c *testCase) uses(plugin string) bool {
	return slices.ContainsFunc(c.Attachments, func(a *attachment) bool { return a.plugin(plugin) != nil })
}

func (c *testCase) isListedTwice(a *attachment) bool {
	return slices.ContainsFunc(c.Attachments,
		func(o *attachment) bool { return o != a && o.Element.Name == a.Element.Name })
}

// nodeHost ends the node's addresses.
const nodeHost = "200"

// secondRange ends the subnet from which host-local gives a pod its second IPv4 address.
const secondRange = ".16.0/24"

type generator struct {
	*rand.Rand
	// modules allows what needs the kernel modules ipvlan, 8021q and vrf.
	modules bool
	// A parent has one mode.
	macvlanMode, ipvlanMode string
}

func (g generator) chance(percent int) bool { return g.IntN(100) < percent }

func pick[T any](g generator, choices ...T) T { return choices[g.IntN(len(choices))] }

// maybe sets a key to one of the values, with a probability.
func (g generator) maybe(percent int, o object, key string, values ...any) {
	if g.chance(percent) {
		o[key] = pick(g, values...)
	}
}

// generate returns the case of a seed. With modules, its first attachment needs one of them.
func generate(seed uint64, modules bool) *testCase {
	g := generator{Rand: rand.New(rand.NewPCG(seed, 0)), modules: modules}
	g.macvlanMode, g.ipvlanMode = pick(g, "", "bridge", "private", "vepa"), pick(g, "", "l2", "l2", "l3", "l3s")
	c := &testCase{DualStack: g.chance(30), Order: g.Perm(pick(g, 1, 1, 2, 2, 3))}
	c.NodeOnLAN = seed%4 == 0
	if modules {
		c.Order = g.Perm(pick(g, 1, 1, 2)) // Emulated nodes are slow.
	}
	for i := range c.Order {
		a := g.attachment(i + 1)
		if i > 0 && g.chance(25) { // The pod lists a network twice.
			if first := c.Attachments[0]; isRepeatable(first) {
				a = &attachment{Element: element{Name: first.Element.Name}, Plugins: first.Plugins,
					prefixes: first.prefixes}
			}
		}
		g.element(a, i+1)
		c.Attachments = append(c.Attachments, a)
	}
	for _, family := range []string{".", ":"} {
		a := pick(g, c.Attachments...)
		i := slices.IndexFunc(a.prefixes, func(p string) bool { return strings.HasSuffix(p, family) })
		if i >= 0 && a.ipam() != nil && a.plugin("sbr") == nil && a.plugin("vrf") == nil && g.chance(20) {
			a.Element.DefaultRoute = append(a.Element.DefaultRoute, a.prefixes[i]+pick(g, "1", "254"))
		}
	}
	if g.chance(15) {
		name, value := g.sysctl(pick(g, c.Attachments...).ifName)
		c.Sysctls = []corev1.Sysctl{{Name: name, Value: value}}
	}
	return c
}

func isRepeatable(a *attachment) bool {
	return !regexp.MustCompile(`"mac":"|"device"|"addresses"|"vlanId"`).MatchString(a.config())
}

func (g generator) attachment(n int) *attachment {
	v4, v6 := fmt.Sprintf("10.%d.0.", n), fmt.Sprintf("fd00:%d::", n)
	a := &attachment{
		Element: element{Name: fmt.Sprint("network", n)}, Plugins: []object{g.mainPlugin(n)},
		prefixes: pick(g, []string{v4}, []string{v4}, []string{v6}, []string{v4, v6}),
	}
	main := a.Plugins[0]
	keeps := a.plugin("amd-host-device") != nil && g.chance(80)
	if main["device"] != nil {
		a.HostAddresses = g.addresses(a, 41, "/24", "/26", "/31", "/32")
	}
	switch {
	case keeps && g.chance(70):
		main["nexthopNetAddrOffset"], main["routeDstPrefixLen"] = pick(g, 1, 62), pick(g, 0, 8, 16)
	case keeps, main["type"] != "ipvlan" && main["type"] != "vlan" && g.chance(12):
		g.maybe(30, main, "capabilities", object{"mac": true})
		if main["type"] == "bridge" {
			g.maybe(30, main, "disableContainerInterface", true)
		}
	default:
		main["ipam"] = pick(g, g.static, g.hostLocal)(a)
		if g.chance(60) {
			main["capabilities"] = object{"ips": true}
		}
	}
	if g.chance(35) {
		a.Plugins = append(a.Plugins, g.tuning(a, n))
	}
	switch {
	case g.modules && a.ipam() != nil && g.chance(35):
		a.Plugins = append(a.Plugins, pick(g, object{"type": "vrf", "vrfname": "blue", "table": 50},
			object{"type": "vrf", "vrfname": fmt.Sprint("red", n)}))
	case (keeps || a.ipam() != nil) && g.chance(30):
		sbr := object{"type": "sbr"}
		g.maybe(20, sbr, "addSourceHints", true)
		g.maybe(15, sbr, "table", 70)
		g.maybe(15, sbr, "gateways", []string{a.prefixes[0] + "40"})
		a.Plugins = append(a.Plugins, sbr)
	}
	return a
}

func (g generator) mainPlugin(n int) object {
	p := object{"type": pick(g, "macvlan", "macvlan", "macvlan", "bridge", "bridge", "host-device", "amd-host-device")}
	needsModule := g.modules && (n == 1 || g.chance(50))
	if needsModule {
		p["type"] = pick(g, "macvlan", "ipvlan", "ipvlan", "vlan", "bridge")
	}
	switch p["type"] {
	case "macvlan":
		p["master"] = "eth1"
		p["mode"] = g.macvlanMode
		if needsModule {
			p["master"] = pick(g, "eth1.10", "vlan20")
		}
	case "ipvlan":
		p["master"] = pick(g, "eth2", "eth1.30")
		p["mode"] = g.ipvlanMode
	case "vlan":
		p["master"] = "eth3"
		p["vlanId"] = 100 + n
	case "bridge":
		p["bridge"] = fmt.Sprint("br", n)
		g.maybe(25, p, "hairpinMode", true)
		g.maybe(25, p, "portIsolation", true)
		g.maybe(15, p, "enabledad", true)
		if needsModule {
			g.maybe(60, p, "vlan", 10, 20)
			g.maybe(30, p, "preserveDefaultVlan", true, false)
			if p["vlan"] == nil || g.chance(30) {
				p["vlanTrunk"] = []object{{"id": 40}, {"minID": 50, "maxID": 52}}
			}
		}
	default:
		p["device"] = fmt.Sprint("nic", n)
	}
	g.maybe(25, p, "mtu", 1400, 1500)
	g.maybe(10, p, "mac", mac(n, 1))
	return p
}

// chosenMAC starts the MAC addresses of cases. The others are random.
const chosenMAC = "02:00:5e:10:"

func mac(n, origin int) string { return fmt.Sprintf("%s%02x:%02x", chosenMAC, n, origin) }

func isIPv6(text string) bool { return strings.Contains(text, ":") }

// addresses returns an address in each subnet of the attachment.
func (g generator) addresses(a *attachment, host int, ipv4Lengths ...string) (addresses []string) {
	for _, prefix := range a.prefixes {
		length := pick(g, ipv4Lengths...)
		if isIPv6(prefix) {
			length = "/64"
		}
		addresses = append(addresses, fmt.Sprint(prefix, host, length))
	}
	return addresses
}

func (g generator) static(a *attachment) object {
	if g.chance(15) {
		a.prefixes = append(a.prefixes, strings.NewReplacer(".0.", ".8.", "::", ":8::").Replace(a.prefixes[0]))
	}
	ipam := object{"type": "static", "routes": g.routes(a)}
	var addresses []object
	for i, text := range g.addresses(a, 50, "/24", "/22") {
		addresses = append(addresses, object{"address": text})
		g.maybe(60, addresses[i], "gateway", a.prefixes[i]+"1")
	}
	g.maybe(50, ipam, "addresses", addresses)
	return ipam
}

func (g generator) hostLocal(a *attachment) object {
	ipam := object{"type": "host-local", "routes": g.routes(a)}
	var sets [][]object
	for i, subnet := range g.addresses(a, 0, "/24", "/22") {
		r := object{"subnet": subnet}
		g.maybe(40, r, "rangeStart", a.prefixes[i]+"20")
		g.maybe(30, r, "rangeEnd", a.prefixes[i]+"99")
		g.maybe(40, r, "gateway", a.prefixes[i]+"1", a.prefixes[i]+"250")
		sets = append(sets, []object{r})
		if r["gateway"] == a.prefixes[i]+"250" { // The pod must not get the address of a default-route.
			r["rangeStart"] = a.prefixes[i] + "10"
		}
	}
	if g.chance(40) {
		maps.Copy(ipam, sets[0][0])
		sets = sets[1:]
	}
	if prefix, isIPv4 := strings.CutSuffix(a.prefixes[0], ".0."); isIPv4 && g.chance(2) {
		sets = append(sets, []object{{"subnet": prefix + secondRange}})
	}
	ipam["ranges"] = sets
	return ipam
}

func (g generator) routes(a *attachment) (routes []object) {
	for range pick(g, 0, 1, 1, 2, 3) {
		prefix := pick(g, a.prefixes...)
		r := object{"dst": pick(g, "0.0.0.0/0", "0.0.0.0/0", "172.20.0.0/16", "172.20.0.0/16", "172.20.5.5/32",
			"10.0.0.0/8",
			"224.0.0.0/4", prefix+"0/24")}
		if isIPv6(prefix) {
			r["dst"] = pick(g, "::/0", "2001:db8:20::/48", "2001:db8:20::/48", prefix+"/64")
		}
		g.maybe(50, r, "gw", prefix+"254", prefix+"253")
		g.maybe(20, r, "priority", 100, 2000)
		g.maybe(8, r, "table", 70, 254)
		routes = append(routes, r)
	}
	return routes
}

func (g generator) tuning(a *attachment, n int) object {
	p := object{"type": "tuning"}
	sysctls := object{}
	g.maybe(30, p, "mtu", 1300, 1350)
	g.maybe(20, p, "promisc", true, false)
	g.maybe(20, p, "allmulti", true, false)
	g.maybe(20, p, "txQLen", 0, 5000)
	if a.plugin("ipvlan") == nil {
		g.maybe(20, p, "mac", mac(n, 2))
		g.maybe(30, p, "capabilities", object{"mac": true})
	}
	for range g.IntN(3) {
		name, value := g.sysctl(pick(g, "IFNAME", "IFNAME", "IFNAME", "all"))
		sysctls[name] = value
	}
	p["sysctl"] = sysctls
	return p
}

func (g generator) sysctl(ifName string) (name, value string) {
	setting := pick(g, "4.arp_filter=1", "4.arp_notify=0", "4.arp_ignore=2", "4.rp_filter=2", "4.proxy_arp=1",
		"4.send_redirects=0", "6.accept_ra=0", "6.accept_ra=2", "6.autoconf=0", "6.accept_ra_rt_info_max_plen=64")
	name, value, _ = strings.Cut(setting, "=")
	return "net.ipv" + strings.Replace(name, ".", ".conf."+ifName+".", 1), value
}

func (g generator) element(a *attachment, n int) {
	e := &a.Element
	ipam := a.ipam()
	if g.chance(25) {
		e.Interface = fmt.Sprint("data", n)
	}
	a.ifName = cmp.Or(e.Interface, fmt.Sprint("net", n))
	if ipam["type"] == "static" && ipam["addresses"] == nil || a.plugin("amd-host-device") == nil && g.chance(20) {
		e.IPs = g.addresses(a, 60+n, "/24", "/22")
		if ipam["type"] == "host-local" {
			e.IPs = e.IPs[:1] // It cannot parse the list that Multus passes.
		}
	}
	if g.chance(20) {
		e.MAC = mac(n, 3)
	}
	if g.chance(15) {
		e.Gateway = []string{a.prefixes[0] + "1"}
	}
}
