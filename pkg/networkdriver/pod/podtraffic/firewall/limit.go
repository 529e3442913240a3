// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/traffic"
)

// maxPoliced is the highest rate, in bytes per second, that does not overflow the kernel's count of nanoseconds.
const maxPoliced = 16e9

// limitChain has the rule with the policer's rate.
const limitChain = "limit"

// allowanceRate is what DHCP, ARP and neighbor discovery each get beside the policer's rate, in bytes per second.
const allowanceRate = 500

// Policer drops what links send beyond a rate. It is at their egress hook, which PACKET_QDISC_BYPASS does not skip.
type Policer struct {
	// Links share the rate.
	Links []string
	// Queued is the link that has the queue. It is one of the Links, or their bond.
	Queued string
	// Rate is in bytes per second. The kernel lets the bytes of one second pass at once, and Burst adds to that.
	Rate  uint64
	Burst uint32
	// QueryRate is the part of Rate with which ICMP and DNS queries get priority.
	QueryRate uint64
}

func limitTable(name string) *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyNetdev, Name: "cilium-bandwidth-" + name}
}

// SetPolicer replaces the policer with this name in one transaction, and keeps its counter. The rate 0 removes it.
func SetPolicer(netns, name string, p Policer) error {
	c, err := dial(netns, limitTable(name))
	if err == nil {
		defer c.close()
		err = c.setPolicer(p)
	}
	switch {
	case err == nil, p.Rate == 0 && lacksNFTables(err):
		return nil
	case p.Rate == 0:
		return fmt.Errorf("delete nftables table %s: %w", limitTable(name).Name, err)
	}
	return fmt.Errorf("add a policer, which needs the egress hook of nftables and the kernel module nft_limit: %w", err)
}

// lacksNFTables reports whether the error is that of a kernel without nftables, which has no policer.
func lacksNFTables(err error) bool {
	return errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, unix.EINVAL)
}

// HasPolicer reports whether the policer with this name is as [SetPolicer] leaves it for the rate.
func HasPolicer(netns, name string, rate uint64) (bool, error) {
	var found uint64
	c, err := dial(netns, limitTable(name))
	if err == nil {
		defer c.close()
		found, err = c.policedRate()
	}
	if err != nil && !lacksNFTables(err) {
		return false, fmt.Errorf("read nftables table %s: %w", limitTable(name).Name, err)
	}
	return found == rate || found == 0 && rate > maxPoliced, nil
}

// policedRate returns 0 if there is no policer.
func (c *conn) policedRate() (uint64, error) {
	rules, err := c.read.GetRules(c.table, &nftables.Chain{Name: limitChain})
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return 0, err
	}
	for _, rule := range rules {
		for _, e := range rule.Exprs {
			if limit, isLimit := e.(*expr.Limit); isLimit {
				return limit.Rate, nil
			}
		}
	}
	return 0, nil
}

func (c *conn) setPolicer(p Policer) error {
	chains, err := c.chains()
	if err != nil {
		return err
	}
	b := &builder{conn: c}
	if p.Rate == 0 || p.Rate > maxPoliced { // No packet socket reaches such a rate.
		if len(chains) > 0 {
			c.DelTable(c.table)
		}
		return b.commit()
	}
	c.AddTable(c.table)
	c.deleteChains(chains)
	first := b.police("", p)
	for _, link := range p.Links {
		b.rule(c.hookEgress(link), goTo(first))
	}
	if !slices.Contains(p.Links, p.Queued) { // The hooks of a bond's members come after its queue.
		b.rule(c.hookEgress(p.Queued), goTo(b.police("bond-", p)))
	}
	return b.commit()
}

// police adds the chains of a policer, and returns the first. A pod can forge every frame that this chain prefers, so
// each preference has a rate, beyond which a frame is ordinary traffic.
func (b *builder) police(prefix string, p Policer) *nftables.Chain {
	first, limited := b.chain(prefix+"urgent"), b.chain(prefix+limitChain)
	// The builder of no kernel only counts. A log of all excess packets would hide the other drops in a capture.
	limit := &expr.Limit{
		Type: expr.LimitTypePktBytes, Rate: p.Rate, Unit: expr.LimitTimeSecond, Burst: p.Burst, Over: true,
	}
	b.rule(limited, part{limit}, b.drop(traffic.BandwidthEgress))

	if p.QueryRate > 0 { // The queue serves its priorities in strict order, so a socket's own could starve others.
		b.rule(first, setPriority(0))
	}
	f := frames{builder: b, payload: untaggedPayload}
	isIPv4 := slices.Concat(f.isType(unix.ETH_P_IP), f.has(0, ipv4WithoutOptions))
	isIPv6 := f.isType(unix.ETH_P_IPV6)
	in4, in6 := f.upperLayerAt(ipv4Protocol, afterIPv4), f.upperLayerAt(nextHeader, afterIPv6)
	for _, allowed := range []part{
		slices.Concat(isIPv4, in4.isUDPTo(dhcpServer, dhcpServer)),
		f.isType(unix.ETH_P_ARP),
		slices.Concat(isIPv6, in6.isType(unix.IPPROTO_ICMPV6, routerSolicitation, neighborAdvertisement)),
	} {
		b.rule(first, allowed, prioritize(allowanceRate), accept())
	}

	if p.QueryRate > 0 {
		const dns = 53
		queries := b.chain(prefix + "queries")
		b.rule(queries, prioritize(p.QueryRate))
		for _, query := range []part{
			slices.Concat(isIPv4, in4.protocol, equals(unix.IPPROTO_ICMP)), slices.Concat(isIPv4, in4.isUDPTo(dns, dns)),
			slices.Concat(isIPv6, in6.protocol, equals(unix.IPPROTO_ICMPV6)), slices.Concat(isIPv6, in6.isUDPTo(dns, dns)),
		} {
			b.rule(first, query, jumpTo(queries))
		}
	}
	b.rule(first, goTo(limited))
	return first
}

// prioritize matches packets up to a rate in bytes per second, and lets them overtake others where a queue can.
func prioritize(rate uint64) part {
	const burst, interactive = 2000, 6 // TC_PRIO_INTERACTIVE
	limit := &expr.Limit{Type: expr.LimitTypePktBytes, Rate: rate, Unit: expr.LimitTimeSecond, Burst: burst}
	return append(part{limit}, setPriority(interactive)...)
}

func setPriority(priority uint32) part {
	return part{
		&expr.Immediate{Register: register, Data: binary.NativeEndian.AppendUint32(nil, priority)},
		&expr.Meta{Key: expr.MetaKeyPRIORITY, SourceRegister: true, Register: register},
	}
}

// Policed returns the packets that the policer with this name has dropped.
func (c Counts) Policed(name string) uint64 {
	for _, n := range c {
		if n.table == limitTable(name).Name {
			return n.packets
		}
	}
	return 0
}
