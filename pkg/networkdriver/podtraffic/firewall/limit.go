// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package firewall

import (
	"errors"
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/traffic"
)

// maxPoliced is the highest rate, in bytes per second, that does not overflow the kernel's count of nanoseconds.
const maxPoliced = 16e9

// limitChain has the policer's only rule with a rate.
const limitChain = "limit"

// Policer drops what links send beyond a rate. It is at their egress hook, which PACKET_QDISC_BYPASS does not skip.
type Policer struct {
	// Links share the rate.
	Links []string
	// Rate is in bytes per second. The kernel lets the bytes of one second pass at once, and Burst adds to that.
	Rate  uint64
	Burst uint32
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
	// The builder of no kernel only counts. A log of all excess packets would hide the other drops in a capture.
	shared := b.chain(limitChain)
	limit := &expr.Limit{Type: expr.LimitTypePktBytes, Rate: p.Rate, Unit: expr.LimitTimeSecond, Burst: p.Burst, Over: true}
	b.rule(shared, part{limit}, b.drop(traffic.BandwidthEgress))
	for _, link := range p.Links {
		b.rule(c.hookEgress(link), goTo(shared))
	}
	return b.commit()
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
