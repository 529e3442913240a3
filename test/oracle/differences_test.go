// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package oracle

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// difference is a fact that the plugins and the driver disagree on.
type difference struct {
	c *testCase
	fact
	plugins, driver facts
}

var routeDestination = regexp.MustCompile(`"dst":"([^"]+)"`)

var subnetRoute = regexp.MustCompile(`"dst":"[^"]+/(24|64)"`)

// intended recognizes the differences of the manual's list, by their names there.
var intended = map[string]func(difference) bool{
	"Cluster traffic": func(d difference) bool {
		isCluster := d.name == serviceIP || d.from == podIPv4 || d.from == podIPv6
		return d.topic == "lookup" && isCluster && strings.HasPrefix(d.driver[d.fact], "dev eth0 ")
	},
	"Cilium's default route": func(d difference) bool { // The routes must keep their order.
		at := func(metric string) fact { return fact{topic: "route", name: "0.0.0.0/0", from: metric} }
		first, next := at("0"), at("1")
		return (d.fact == first || d.fact == next) && strings.HasPrefix(d.driver[next], "dev eth0 ") &&
			d.plugins[first]+d.plugins[next] == d.driver[first]+d.driver[next]
	},
	"The pod's own node": func(d difference) bool {
		isNode := slices.ContainsFunc(d.c.Attachments, func(a *attachment) bool {
			address, _, _ := strings.Cut(d.name, "/") // the route to the node has a prefix length
			prefix, found := strings.CutSuffix(address, nodeHost)
			return found && a.Plugins[0]["master"] != nil && slices.Contains(a.prefixes, prefix) &&
				!strings.HasPrefix(d.from, prefix)
		})
		return d.isRouting() && d.c.NodeOnLAN && isNode && strings.HasPrefix(d.driver[d.fact], "dev eth0 ")
	},
	"Bound sockets": func(d difference) bool {
		return d.topic == "lookup" && d.plugin("sbr") != nil && strings.Contains(d.driver[d.fact], "dev "+d.ifName+" ")
	},
	"Sysctls": func(d difference) bool {
		family, name, _ := strings.Cut(d.name, ".")
		// Of the generated values, only that of send_redirects needs a change in conf/all.
		return d.topic == "sysctl" && (strings.Contains(encode(d.c), family+".conf.all."+name+`"`) ||
			d.ifName == "all" && name == "send_redirects" && strings.Contains(encode(d.c), name))
	},
	"Dynamic addresses": func(d difference) bool {
		first := d.c.Attachments[0]
		return (d.isRouting() || d.topic == "addresses") &&
			slices.ContainsFunc(d.c.Attachments, func(a *attachment) bool {
				followsStaticIP := d.c.isListedTwice(first) && a.Element.Name == first.Element.Name && a.Element.IPs != nil
				return a.ipam()["type"] == "host-local" && (followsStaticIP || strings.Contains(a.config(), secondRange))
			})
	},
	"IPv6 multipath": func(d difference) bool {
		if !d.isRouting() || !isIPv6(d.name) || !d.c.hasDefaultRoute() && !d.c.uses("sbr") && !d.c.uses("vrf") {
			return false
		}
		for f, route := range d.plugins {
			if f.topic == "route" && strings.Contains(route, "multipath") && route != d.driver[f] {
				return true
			}
		}
		// Of the equal routes of one interface, sbr keeps the last that is not part of a multipath route.
		return slices.ContainsFunc(d.c.Attachments, func(a *attachment) bool {
			config := a.config()
			return a.plugin("sbr") != nil && max(strings.Count(config, `"::/0"`), strings.Count(config, "/48")) > 1
		})
	},
	"Order of equal IPv6 routes": func(d difference) bool {
		for f, want := range d.plugins {
			// The kernel's dump skips a direct route between the hops of a multipath route, so the driver cannot reorder
			// it. The driver's routes must be the same in all else.
			multipath, direct, _ := strings.Cut(strings.TrimSuffix(want, ";"), ";")
			if f.topic != "route" || !strings.HasPrefix(multipath, "multipath") || d.driver[f] != multipath+";" ||
				!strings.Contains(direct, "via <nil>") {
				continue
			}
			// A lookup must find the direct route, or it could be lost and not just hidden.
			for lookup, got := range d.driver {
				if got == direct && d.plugins[lookup] == multipath && (d.fact == f || d.fact == lookup) {
					return true
				}
			}
		}
		return false
	},
	"One subnet twice": func(d difference) bool {
		return d.isRouting() && slices.ContainsFunc(d.c.Attachments, func(a *attachment) bool {
			addsIPs := a.ipam()["addresses"] != nil && a.Element.IPs != nil && a.Plugins[0]["capabilities"] == nil
			repeatsRoute := d.c.isListedTwice(a) || subnetRoute.MatchString(a.config())
			return a.plugin("sbr") != nil && addsIPs || a.plugin("sbr")["addSourceHints"] == true && repeatsRoute
		})
	},
	"VRF isolation": func(d difference) bool {
		vrfOf := func(ifName string) string {
			if d.plugins[fact{topic: "link", ifName: ifName, name: "kind"}] == "vrf" {
				return ifName
			}
			return d.plugins[fact{topic: "link", ifName: ifName, name: "master"}]
		}
		_, hop, _ := strings.Cut(d.plugins[d.fact], "dev ")
		exit, _, _ := strings.Cut(hop, " ")
		return d.topic == "lookup" && d.driver[d.fact] == unreachable && vrfOf(d.ifName) != "" && vrfOf(exit) == ""
	},
	"Equal routes in a VRF": func(d difference) bool {
		destination, _, _ := strings.Cut(d.name, "/")
		target, err := netip.ParseAddr(destination)
		seen := map[string]bool{}
		for _, a := range d.c.Attachments {
			for _, to := range routeDestination.FindAllStringSubmatch(a.config(), -1) {
				if vrf := a.plugin("vrf"); vrf != nil && err == nil && netip.MustParsePrefix(to[1]).Contains(target) {
					key := fmt.Sprint(vrf["vrfname"], to[1])
					if seen[key] {
						return d.isRouting() && d.driver[d.fact] != unreachable
					}
					seen[key] = true
				}
			}
		}
		return false
	},
	"Type vlan": func(d difference) bool {
		return d.topic == "link" && d.plugin("vlan") != nil && (d.name == "kind" || d.name == "mode")
	},
	"Mode l3s": func(d difference) bool {
		return d.topic == "link" && d.name == "mode" && d.plugin("ipvlan")["mode"] == "l3s"
	},
	"Bridge ports": func(d difference) bool {
		bridge := d.plugin("bridge")
		return d.name == "vlan 1" && bridge["vlan"] != nil && d.driver[d.fact] == "" ||
			bridge["disableContainerInterface"] == true && (d.name == "up" || d.name == "ipv6.disable_ipv6")
	},
	"Table numbers": func(d difference) bool { return d.name == "table" && d.ifName != "blue" },
}

func (d difference) isRouting() bool { return d.topic == "route" || d.topic == "lookup" }

// intention returns the name of the intended difference, or "".
func (d difference) intention() string {
	for _, name := range slices.Sorted(maps.Keys(intended)) {
		if intended[name](d) {
			return name
		}
	}
	return ""
}

// plugin returns the configuration of a plugin of the fact's interface, or nil.
func (d difference) plugin(kind string) object {
	for _, a := range d.c.Attachments {
		if a.ifName == d.ifName {
			return a.plugin(kind)
		}
	}
	return nil
}

func TestManualListsTheDifferences(t *testing.T) {
	page, err := os.ReadFile("../../Documentation/migration/annotations.md")
	require.NoError(t, err)
	_, table, _ := strings.Cut(string(page), "| Difference | With the driver |\n|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	var listed []string
	for row := range strings.Lines(table) {
		listed = append(listed, strings.TrimSpace(strings.Split(row, "|")[1]))
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(intended)), listed)
}
