// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/kernel"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// Tables identifies the tables of one interface by the name of its [Sources] and by its [Table.Name].
type Tables struct{ Sources, Policy string }

// Has reports whether a table of any family is one of them.
func (t Tables) Has(table string) bool {
	return table == sourcesPrefix+t.Sources || table == policyPrefix+t.Policy
}

// Counts has the dropped packets of a network namespace. It omits the counters that are zero.
type Counts []count

type count struct {
	table   string
	cause   traffic.Cause
	packets uint64
}

// Of returns the counts of one interface.
func (c Counts) Of(tables Tables) (byCause map[traffic.Cause]uint64) {
	for _, n := range c {
		if tables.Has(n.table) {
			if byCause == nil {
				byCause = map[traffic.Cause]uint64{}
			}
			byCause[n.cause] += n.packets
		}
	}
	return byCause
}

// Counts reads the counters of each network namespace. The result lacks those that have an error. An idle agent calls
// it for all pods, so one thread makes one request in each, without the library's connections.
func (Kernel) Counts(namespaces ...string) (map[string]Counts, error) {
	all := map[string]Counts{}
	buffer := make([]byte, 32<<10)
	err := kernel.OnOwnThread(func() (errs error) {
		for _, netns := range namespaces {
			counts, err := readCounts(netns, buffer)
			if err != nil {
				errs = errors.Join(errs, fmt.Errorf("read the counters of dropped packets in %s: %w", netns, err))
				continue
			}
			all[netns] = counts
		}
		return errs
	})
	return all, err
}

// readCounts leaves the thread in the network namespace.
func readCounts(netns string, buffer []byte) (Counts, error) {
	ns, err := netnamespace.Open(netns)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	if err := unix.Setns(ns.FD, unix.CLONE_NEWNET); err != nil {
		return nil, err
	}
	return rtlink.DumpNftablesOfThread(unix.NFT_MSG_GETOBJ, buffer, func(object []byte) (count, bool) {
		c := parseCount(object)
		return c, c.packets > 0 && c.cause != 0
	})
}

// parseCount returns no packets or no cause for an object that is not a counter of ours.
func parseCount(object []byte) (c count) {
	attributes := attributesOf(object)
	packets := attributesOf(attributes[unix.NFTA_OBJ_DATA])[unix.NFTA_COUNTER_PACKETS]
	if len(packets) != 8 || binary.BigEndian.Uint64(packets) == 0 {
		return c
	}
	text := func(kind int) string { return strings.TrimSuffix(string(attributes[kind]), "\x00") }
	c.table = text(unix.NFTA_OBJ_TABLE)
	c.packets = binary.BigEndian.Uint64(packets)
	for _, cause := range traffic.Causes() {
		if counterName(cause) == text(unix.NFTA_OBJ_NAME) {
			c.cause = cause
		}
	}
	return c
}

// attributesOf indexes the first kinds of netlink attributes without allocating.
func attributesOf(data []byte) (byKind [8][]byte) {
	for len(data) >= unix.NLA_HDRLEN {
		length := int(binary.NativeEndian.Uint16(data))
		kind := int(binary.NativeEndian.Uint16(data[2:]) &^ netlink.Nested)
		if length < unix.NLA_HDRLEN || length > len(data) {
			break
		}
		if kind < len(byKind) {
			byKind[kind] = data[unix.NLA_HDRLEN:length]
		}
		data = data[min(len(data), (length+3)&^3):]
	}
	return byKind
}

// Drops counts dropped packets by the direction of their connection.
type Drops [netpolicy.Directions]uint64

// Drops returns the counters of the tables with a [Table.Name].
func (k Kernel) Drops(netns, name string) (drops Drops, _ error) {
	counts, err := k.Counts(netns)
	for cause, packets := range counts[netns].Of(Tables{Policy: name}) {
		if cause == traffic.PolicyIngress || cause == traffic.PolicyBridgeIngress {
			drops[netpolicy.Ingress] += packets
		} else {
			drops[netpolicy.Egress] += packets
		}
	}
	return drops, err
}
