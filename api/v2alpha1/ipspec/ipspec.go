// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package ipspec holds the rules for addresses and routes that networks and claim parameters share. The CRD of networks
// and the chart's admission policy repeat them in CEL, with the same messages.
//
// The parsers accept every spelling that has one meaning. Their errors complete a sentence about the value, and show
// the corrected value if there is an obvious one.
package ipspec

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"unicode"

	"go4.org/netipx"
)

// Errors of the parsers.
var (
	errAddress     = errors.New("must be an IP address")
	errSubnet      = errors.New("must be a CIDR without host bits")
	errDestination = errors.New("must be an address or a CIDR without host bits")
	errRange       = errors.New("must be an address, FIRST-LAST or a CIDR without host bits")
)

// These patterns find a value within what people paste, such as " 192.0.2.1/24" or "fe80::1%eth0".
var (
	addressPart = regexp.MustCompile(`[0-9A-Fa-f:.]+`)
	prefixPart  = regexp.MustCompile(`[0-9A-Fa-f:./]+`)
	withNetmask = regexp.MustCompile(`^([0-9.]+)[ /](255[.][0-9.]+)$`)
)

// findPrefix returns the prefix that the writer of text probably meant. The text may have a netmask.
func findPrefix(text string) (netip.Prefix, bool) {
	parts := withNetmask.FindStringSubmatch(text)
	if parts == nil {
		return plainPrefix(prefixPart.FindString(text))
	}
	mask, _ := plainAddress(parts[2])
	ones, _ := net.IPMask(mask.AsSlice()).Size()
	prefix, ok := plainPrefix(fmt.Sprintf("%s/%d", parts[1], ones))
	return prefix, ok && ones > 0
}

// Like the API server, plainAddress and plainPrefix refuse zones and IPv4-mapped addresses.
func plainAddress(text string) (netip.Addr, bool) {
	addr, err := netip.ParseAddr(text)
	return addr, err == nil && addr.Zone() == "" && !addr.Is4In6()
}

func plainPrefix(text string) (netip.Prefix, bool) {
	prefix, err := netip.ParsePrefix(text)
	return prefix, err == nil && !prefix.Addr().Is4In6()
}

// ParseAddress parses an address without a prefix length.
func ParseAddress(text string) (netip.Addr, error) {
	if addr, ok := plainAddress(text); ok {
		return addr, nil
	}
	if addr, ok := plainAddress(addressPart.FindString(text)); ok {
		return netip.Addr{}, fmt.Errorf("%w; write %s", errAddress, addr)
	}
	return netip.Addr{}, errAddress
}

// ParseInterfaceAddress parses an address with an optional prefix length. bits is -1 if it has none.
func ParseInterfaceAddress(text string) (addr netip.Addr, bits int, err error) {
	if prefix, ok := plainPrefix(text); ok {
		return prefix.Addr(), prefix.Bits(), nil
	}
	if prefix, ok := findPrefix(text); ok {
		return netip.Addr{}, -1, fmt.Errorf("%w; write %s", errAddress, prefix)
	}
	addr, err = ParseAddress(text)
	return addr, -1, err
}

// ParseSubnet parses a subnet. It refuses host bits, because the writer may have meant the single address.
func ParseSubnet(text string) (netip.Prefix, error) { return parseSubnet(text, errSubnet) }

func parseSubnet(text string, invalid error) (netip.Prefix, error) {
	if prefix, ok := plainPrefix(text); ok && prefix == prefix.Masked() {
		return prefix, nil
	}
	if prefix, ok := findPrefix(text); ok {
		return netip.Prefix{}, fmt.Errorf("%w; write %s", invalid, prefix.Masked())
	}
	return netip.Prefix{}, invalid
}

// ParseDestination parses the destination of a route: a subnet, or an address for a host route.
func ParseDestination(text string) (netip.Prefix, error) {
	if addr, ok := plainAddress(text); ok {
		return netip.PrefixFrom(addr, addr.BitLen()), nil
	}
	if text == "default" {
		return netip.Prefix{}, fmt.Errorf("%w; write 0.0.0.0/0 or ::/0", errDestination)
	}
	return parseSubnet(text, errDestination)
}

// ParseRange parses an address, a subnet, or two addresses with a hyphen between them.
func ParseRange(text string) (netipx.IPRange, error) {
	if addr, ok := plainAddress(text); ok {
		return netipx.IPRangeFrom(addr, addr), nil
	}
	first, last, isRange := strings.Cut(text, "-")
	if prefix, ok := plainPrefix(text); ok && prefix != prefix.Masked() {
		return netipx.IPRange{}, fmt.Errorf("%w; write %s for one address, or %s for all", errRange, prefix.Addr(), prefix.Masked())
	}
	if plain := WithHyphens(text); plain != text {
		if r, err := ParseRange(plain); err == nil {
			return netipx.IPRange{}, fmt.Errorf("%w; write %s, with a plain hyphen", errRange, r)
		}
		return netipx.IPRange{}, errRange
	}
	if !isRange {
		prefix, err := parseSubnet(text, errRange)
		return netipx.RangeOfPrefix(prefix), err
	}
	from, fromOK := plainAddress(strings.TrimRight(first, " "))
	to, toOK := plainAddress(strings.TrimLeft(last, " "))
	switch {
	case !fromOK || !toOK || from.Is4() != to.Is4():
		return netipx.IPRange{}, errRange
	case to.Less(from):
		return netipx.IPRange{}, fmt.Errorf("%w; write %s-%s", errRange, to, from)
	}
	return netipx.IPRangeFrom(from, to), nil
}

// WithHyphens replaces the dashes that word processors make of a hyphen.
func WithHyphens(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Dash, r) {
			return '-'
		}
		return r
	}, text)
}

// ValidRanges returns the ranges of those texts that [ParseRange] accepts.
func ValidRanges(texts []string) (ranges []netipx.IPRange) {
	for _, text := range texts {
		if r, err := ParseRange(text); err == nil {
			ranges = append(ranges, r)
		}
	}
	return ranges
}

// ValidSet returns the union of the [ValidRanges].
func ValidSet(texts []string) *netipx.IPSet {
	var union netipx.IPSetBuilder
	for _, r := range ValidRanges(texts) {
		union.AddRange(r)
	}
	set, _ := union.IPSet() // it got only valid ranges
	return set
}

// Without returns the addresses of a set that none of the others has. Any set may be nil.
func Without(set *netipx.IPSet, others ...*netipx.IPSet) *netipx.IPSet {
	var rest netipx.IPSetBuilder
	rest.AddSet(set)
	for _, other := range others {
		rest.RemoveSet(other)
	}
	result, _ := rest.IPSet() // it got only valid sets
	return result
}
