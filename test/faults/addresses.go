// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

var addressObjects = schema.GroupVersionResource{Group: v2alpha1.GroupName, Version: "v2alpha1",
	Resource: v2alpha1.AddressResource}

// owners returns the node that each address is allocated to, according to the Address objects of all networks.
func (b *bench) owners(ctx context.Context) (map[netip.Addr]string, error) {
	list, err := b.Dynamic.Resource(addressObjects).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	owners := map[netip.Addr]string{}
	for _, item := range list.Items {
		var object v2alpha1.CiliumNetworkDriverAddress
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(item.Object, &object); err != nil {
			return nil, err
		}
		addr, err := netip.ParseAddr(object.Spec.Address)
		if err != nil {
			return nil, err
		}
		owners[addr] = object.Spec.Node
	}
	return owners, nil
}

// addresses returns the addresses that are allocated to the node.
func (b *bench) addresses(ctx context.Context) ([]netip.Addr, error) {
	owners, err := b.owners(ctx)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(owners, func(_ netip.Addr, node string) bool { return node != b.node.Name() })
	return slices.SortedFunc(maps.Keys(owners), netip.Addr.Compare), nil
}

// holder identifies the network namespace of a pod that has an address.
type holder struct{ node, netns string }

// span is a period during which a holder certainly had an address.
type span struct{ from, to time.Time }

// addressWatch repeatedly samples the addresses of all pod network namespaces. An address must never be in two
// namespaces at once, or on a node that it is not allocated to.
type addressWatch struct {
	benches []*bench
	// samples counts the samples, and most is the largest number of addresses in one sample.
	samples, most int
	spans         map[netip.Addr]map[holder]*span
	violations    map[string]bool
}

func newAddressWatch(benches ...*bench) *addressWatch {
	return &addressWatch{benches: benches, spans: map[netip.Addr]map[holder]*span{}, violations: map[string]bool{}}
}

// showAddresses prints two lines for each network namespace: its name, and its addresses as JSON.
const showAddresses = `for f in /run/netns/*; do n=${f##*/}; a=$(ip -j -n $n addr show dev ` + ifName + ` 2>/dev/null) && echo $n && echo $a; done; true`

// sample reads and checks the addresses once.
func (w *addressWatch) sample(ctx context.Context) error {
	before, err := w.benches[0].owners(ctx)
	if err != nil {
		return err
	}
	seen := map[holder][]netip.Addr{}
	count := 0
	for _, b := range w.benches {
		from := time.Now()
		out, err := b.node.Run(ctx, showAddresses)
		if err != nil {
			return err
		}
		to := time.Now()
		found, err := parseAddresses(out)
		if err != nil {
			return fmt.Errorf("addresses on %s: %w", b.node.Name(), err)
		}
		for netns, addrs := range found {
			h := holder{b.node.Name(), netns}
			seen[h] = addrs
			count += len(addrs)
			w.note(h, addrs, from, to)
		}
	}
	after, err := w.benches[0].owners(ctx)
	if err != nil {
		return err
	}
	w.samples++
	w.most = max(w.most, count)
	w.compare(seen, before, after)
	return nil
}

// note records that the holder had the addresses at some moment between from and to, and checks for overlaps with other
// holders.
func (w *addressWatch) note(h holder, addrs []netip.Addr, from, to time.Time) {
	for _, addr := range addrs {
		holders := w.spans[addr]
		if holders == nil {
			holders = map[holder]*span{}
			w.spans[addr] = holders
		}
		if s := holders[h]; s != nil {
			s.to = from
		} else {
			holders[h] = &span{from: to, to: from}
		}
		for other, s := range holders {
			if mine := holders[h]; other != h && s.from.Before(mine.to) && mine.from.Before(s.to) {
				w.violations[fmt.Sprintf("address %s was in TWO PODS at one time: %v and %v", addr, h, other)] = true
			}
		}
	}
}

// compare checks that each address in a sample was allocated to its node just before or just after the sample.
func (w *addressWatch) compare(seen map[holder][]netip.Addr, before, after map[netip.Addr]string) {
	for h, addrs := range seen {
		for _, addr := range addrs {
			if before[addr] != h.node && after[addr] != h.node && !slices.Contains(ownAddresses, addr) {
				w.violations[fmt.Sprintf("address %s was in a pod on %s WITHOUT BEING ALLOCATED to that node (owner before: %q, after: %q)",
					addr, h.node, before[addr], after[addr])] = true
			}
		}
	}
}

// verdict returns all violations as one error.
func (w *addressWatch) verdict() error {
	var errs []error
	for _, what := range slices.Sorted(maps.Keys(w.violations)) {
		errs = append(errs, errors.New(what))
	}
	return errors.Join(errs...)
}

// parseAddresses parses the output of showAddresses. It skips link-local addresses, which the kernel assigns.
func parseAddresses(out string) (map[string][]netip.Addr, error) {
	found := map[string][]netip.Addr{}
	netns := ""
	for line := range strings.Lines(out) {
		line = strings.TrimSpace(line)
		if !strings.HasPrefix(line, "[") {
			netns = line
			continue
		}
		var links []struct {
			Addresses []struct {
				Local netip.Addr `json:"local"`
			} `json:"addr_info"`
		}
		if err := json.Unmarshal([]byte(line), &links); err != nil {
			return nil, err
		}
		for _, link := range links {
			for _, a := range link.Addresses {
				if a.Local.IsValid() && !a.Local.IsLinkLocalUnicast() {
					found[netns] = append(found[netns], a.Local)
				}
			}
		}
	}
	return found, nil
}
