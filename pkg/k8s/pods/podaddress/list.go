// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podaddress

import (
	"fmt"
	"math/big"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"go4.org/netipx"
	appsv1 "k8s.io/api/apps/v1"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/problem"
)

// fixTooFew is the fix for a replica whose ordinal is past the end of its list. A StatefulSet does not replace a pod
// that is not ready.
const fixTooFew = "add addresses in the StatefulSet's pod template and delete this pod; the first address is for " +
	"replica 0, even if ordinals.start is higher"

// entry is an address or a range of an annotation. bits is as in [Address].
type entry struct {
	netipx.IPRange
	bits int
}

// list has the entries of one IP family, in the annotation's order.
type list []entry

var spacedDash = regexp.MustCompile(`\s*(\p{Pd})\s*`)

// chooseAddresses returns the pod's address in each family of the annotation. If a family has a list or a range, the
// pod takes the address at its ordinal in every family.
func chooseAddresses(value string, labels map[string]string) (chosen []Address, _ error) {
	lists, err := parseLists(value)
	if err != nil {
		return nil, err
	}
	var ordinal uint64
	if strings.Contains(value, "-") || slices.ContainsFunc(lists, func(l list) bool { return len(l) > 1 }) {
		ordinal, err = strconv.ParseUint(labels[appsv1.PodIndexLabel], 10, 32)
		if err != nil {
			return nil, problem.Errorf("has several addresses of one IP family, but the pod has no ordinal in its label %s",
				appsv1.PodIndexLabel).Fix("write one address of each family, or use a StatefulSet")
		}
	}
	for _, l := range lists {
		a, err := l.at(ordinal)
		if err != nil {
			return nil, err
		}
		chosen = append(chosen, a)
	}
	return chosen, nil
}

// ParseSingle reads a value that has at most one address of each IP family, and no range.
func ParseSingle(value string) (addresses []Address, _ error) {
	lists, err := parseLists(value)
	for _, l := range lists {
		if len(l) > 1 || l[0].From() != l[0].To() {
			return nil, problem.Errorf("has several addresses of one IP family").Fix("write one address of each family")
		}
		addresses = append(addresses, Address{l[0].From(), l[0].bits})
	}
	return addresses, err
}

// parseLists accepts commas, spaces and the JSON list of a Multus annotation. Every replica checks all entries, so that
// a mistake shows with the first one.
func parseLists(value string) (lists []list, _ error) {
	isSeparator := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`,[]"`, r) }
	for text := range strings.FieldsFuncSeq(spacedDash.ReplaceAllString(value, "$1"), isSeparator) {
		e, err := parseEntry(text)
		if err != nil {
			return nil, fmt.Errorf("%.64q %w", text, err)
		}
		for _, end := range []netip.Addr{e.From(), e.To()} {
			if !end.IsGlobalUnicast() {
				return nil, problem.Errorf("%s cannot be assigned", end).Fix("choose an address of the network's subnet")
			}
		}
		if i := slices.IndexFunc(lists, func(l list) bool { return l[0].From().Is4() == e.From().Is4() }); i >= 0 {
			lists[i] = append(lists[i], e)
		} else {
			lists = append(lists, list{e})
		}
	}
	for _, l := range lists {
		sorted := slices.SortedFunc(slices.Values(l), func(a, b entry) int { return a.From().Compare(b.From()) })
		for i, e := range sorted[1:] {
			if e.Overlaps(sorted[i].IPRange) {
				return nil, problem.Errorf("has %s twice", e.From()).Fix("remove one")
			}
		}
	}
	return lists, nil
}

func parseEntry(text string) (entry, error) {
	if strings.Contains(ipspec.WithHyphens(text), "-") {
		r, err := ipspec.ParseRange(text)
		return entry{r, -1}, err
	}
	addr, bits, err := ipspec.ParseInterfaceAddress(text)
	return entry{netipx.IPRangeFrom(addr, addr), bits}, err
}

// at returns the address of the replica with the ordinal.
func (l list) at(ordinal uint64) (Address, error) {
	number := func(a netip.Addr) *big.Int { return new(big.Int).SetBytes(a.AsSlice()) }
	left := new(big.Int).SetUint64(ordinal)
	for _, e := range l {
		wanted := left.Add(left, number(e.From()))
		if wanted.Cmp(number(e.To())) <= 0 {
			addr, _ := netip.AddrFromSlice(wanted.FillBytes(e.From().AsSlice()))
			return Address{addr, e.bits}, nil
		}
		left.Sub(wanted, number(e.To())).Sub(left, big.NewInt(1))
	}
	return Address{}, problem.Errorf("ends with %s for replica %d, so it has no address for replica %d",
		l[len(l)-1].To(), ordinal-left.Uint64()-1, ordinal).Fix(fixTooFew)
}
