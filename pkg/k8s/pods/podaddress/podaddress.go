// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package podaddress reads the annotations by which a pod chooses its IP addresses and its MAC address on a network:
// NETWORK.networkdriver.cilium.io/address and NETWORK.networkdriver.cilium.io/mac.
//
// It must not import the agent's packages, which build only on Linux.
package podaddress

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	infix = ".networkdriver.cilium.io/"
	// maxValue is enough for one address of each family in any spelling.
	maxValue = 128
)

// AddressKey returns the annotation for the IP addresses on a network.
func AddressKey(network string) string { return network + infix + "address" }

// MACKey returns the annotation for the MAC address on a network.
func MACKey(network string) string { return network + infix + "mac" }

// Address is a chosen IP address. Bits is -1 unless the annotation also has a prefix length.
type Address struct {
	Addr netip.Addr
	Bits int
}

// Choice is what a pod's annotations request on one network.
type Choice struct {
	// Addresses has at most one address of each family.
	Addresses []Address
	// MAC is in lower-case colon notation, or empty.
	MAC string
	// Keys are the annotations, in order. Err says which of them is wrong, and how to correct it.
	Keys []string
	Err  error
}

// Parse returns a pod's choices by the name of the network. An empty value chooses nothing, because Helm charts write
// one for an unset value.
func Parse(annotations map[string]string) (choices map[string]Choice) {
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		// The API server accepts upper case in the key of an annotation.
		network, name, isOurs := strings.Cut(strings.ToLower(key), infix)
		value := strings.TrimSpace(annotations[key])
		if !isOurs || value == "" {
			continue
		}
		if choices == nil {
			choices = map[string]Choice{}
		}
		c := choices[network]
		if err := c.read(name, value); err != nil && c.Err == nil {
			c.Err = fmt.Errorf("annotation %s: %w", key, err)
		}
		c.Keys = append(c.Keys, key)
		choices[network] = c
	}
	return choices
}

func (c *Choice) read(name, value string) (err error) {
	switch {
	case len(value) > maxValue:
		return problem.Errorf("is longer than %d characters", maxValue).Fix("write only the address")
	case name == "address":
		return c.readAddresses(value)
	case name != "mac":
		return problem.Errorf("is unknown").Fix("end its name with /address or /mac")
	case c.MAC != "":
		return problem.Errorf("is given twice").Fix("remove one")
	}
	c.MAC, err = ipspec.CanonicalMAC(value)
	return err
}

// readAddresses accepts commas, spaces and the JSON list of a Multus annotation.
func (c *Choice) readAddresses(value string) error {
	isSeparator := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`,[]"`, r) }
	for text := range strings.FieldsFuncSeq(value, isSeparator) {
		addr, bits, err := ipspec.ParseInterfaceAddress(text)
		switch {
		case err != nil:
			return fmt.Errorf("%.64q %w", text, err)
		case !addr.IsGlobalUnicast():
			return problem.Errorf("%s cannot be assigned", addr).Fix("choose an address of the network's subnet")
		case slices.ContainsFunc(c.Addresses, func(a Address) bool { return a.Addr.Is4() == addr.Is4() }):
			return problem.Errorf("has two addresses of one IP family").Fix("remove one")
		}
		c.Addresses = append(c.Addresses, Address{addr, bits})
	}
	return nil
}
