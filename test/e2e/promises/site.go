// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package promises

import (
	"fmt"
	"strings"

	"sigs.k8s.io/yaml"
)

// Site is a node with a LAN of its own. Its subnets are those of no other site, so that their networks do not conflict.
type Site struct {
	// Number is the node's, from 1. FarNumber is that of another node.
	Number, FarNumber int
	Node, NIC         string
}

// The last bytes of the addresses on a site's LAN.
const (
	// Router and Stranger are hosts in the main subnet. The test's policy refuses the latter.
	Router, Stranger = ".1", ".9"
	// NodeHost is the node in the main subnet and in its own.
	NodeHost = ".2"
	// FileServer is a host in the node's own subnet.
	FileServer = ".9"
	// FirstLease and LastLease are the DHCP server's range in the main subnet.
	FirstLease, LastLease = ".100", ".149"
)

const (
	// BridgeName is the node's bridge in a plan with the case [Bridge].
	BridgeName = "br0"
	// PodIfName is the interface of each network in its pods.
	PodIfName = "net0"
	// VLANID is that of the case [Tagged].
	VLANID = 141
)

// MainSubnet returns the first three bytes of the main network's subnet.
func (s Site) MainSubnet() string { return fmt.Sprintf("10.%d.1", 100+s.Number) }

// OwnSubnet returns the first three bytes of the subnet in which the node has its file server.
func (s Site) OwnSubnet() string { return fmt.Sprintf("10.%d.9", 100+s.Number) }

// MainPrefix returns the main network's IPv6 prefix, which has 64 bits.
func (s Site) MainPrefix() string { return fmt.Sprintf("fd00:%d:1::", 100+s.Number) }

// ServiceAddresses returns what a Service on the main network asks for, and whether it can have that.
func (s Site) ServiceAddresses(main Network) (addresses []string, isPossible bool) {
	if main.Has(IPv6Subnet) {
		addresses = append(addresses, s.MainPrefix()+"5353")
	}
	if main.Has(withSubnet()...) || addresses == nil {
		addresses = append(addresses, s.MainSubnet()+".53")
	}
	return addresses, main.Has(append(withSubnet(), IPv6Subnet)...) && !main.Has(FromNode)
}

// Fill replaces the placeholders in a text of a case.
func (s Site) Fill(text string) string {
	return strings.NewReplacer(
		"<main>", s.MainSubnet(), "<own>", s.OwnSubnet(), "<prefix>", s.MainPrefix(),
		"<site>", fmt.Sprint("10.", 100+s.Number), "<far pods>", fmt.Sprint("10.244.", s.FarNumber),
		"<node>", s.Node, "<nic>", s.NIC, "<pool>", "lan-"+s.Node, "<bridge>", BridgeName, "<if>", PodIfName,
		"<vlan>", fmt.Sprint(VLANID),
	).Replace(text)
}

// Spec returns the spec of a network at the site.
func (s Site) Spec(n Network) (map[string]any, error) {
	spec := map[string]any{}
	for _, c := range n {
		var fields map[string]any
		text := strings.Join(strings.Fields(s.Fill(c.fields)), " ")
		if err := yaml.UnmarshalStrict([]byte("{"+text+"}"), &fields); err != nil {
			return nil, fmt.Errorf("the fields of the case %q: %w", c.Name, err)
		}
		merge(spec, fields)
	}
	return spec, nil
}

// merge joins objects and lists, and replaces other values.
func merge(into, from map[string]any) {
	for key, value := range from {
		switch present := into[key].(type) {
		case map[string]any:
			merge(present, value.(map[string]any))
		case []any:
			into[key] = append(present, value.([]any)...)
		default:
			into[key] = value
		}
	}
}
