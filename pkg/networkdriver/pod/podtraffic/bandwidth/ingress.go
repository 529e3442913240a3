// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package bandwidth

import (
	"errors"
	"fmt"
	"hash/fnv"
	"net"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// ifbMTU is too small for IPv6, so an ifb gets no address and no route. Redirected packets may exceed it.
const ifbMTU = 1279

// ifbName names the link in which incoming packets wait. Linux can queue only what a link sends.
func (t target) ifbName() string {
	hash := fnv.New32a()
	hash.Write([]byte(t.id))
	return fmt.Sprintf("ifb-%08x", hash.Sum32())
}

// allowanceName names the link in which incoming DHCP and probes wait, so that other traffic cannot displace them.
func (t target) allowanceName() string { return t.ifbName() + "-a" }

// setIngress sets the incoming queues for a rate in bits per second. The rate 0 removes them.
func (t target) setIngress(c *rtlink.Conn, bits uint64, mtu int) error {
	var ifbs []int
	for _, name := range []string{t.ifbName(), t.allowanceName()} {
		ifb, err := c.ByName(name)
		if err != nil {
			return err
		}
		if ifb != nil {
			ifbs = append(ifbs, ifb.Attrs().Index)
		}
	}
	if bits == 0 {
		return t.removeIngress(c, ifbs)
	}
	found, err := countRedirects(c, t.index)
	if err != nil {
		return err
	}
	isComplete := len(ifbs) == 2 && found == redirectsFor(bits)
	if !isComplete { // A redirect without its ifb would drop everything.
		if err := deleteRedirects(c, t.index); err != nil {
			return err
		}
	}
	ordinary, err := setIFB(c, t.ifbName(), incomingBucket(bits, mtu))
	if err != nil {
		return err
	}
	allowance, err := setIFB(c, t.allowanceName(), incomingBucket(allowanceFor(bits), mtu))
	if err != nil || isComplete {
		return err
	}
	return addRedirects(c, t.index, ordinary, allowance)
}

func (t target) removeIngress(c *rtlink.Conn, ifbs []int) error {
	if err := deleteRedirects(c, t.index); err != nil {
		return err
	}
	for _, index := range ifbs {
		if err := c.Delete(index); err != nil {
			return err
		}
	}
	return nil
}

// setIFB gives the ifb with this name a queue, and adds that link if it is missing.
func setIFB(c *rtlink.Conn, name string, b bucket) (index int, _ error) {
	ifb, err := c.ByName(name)
	if err != nil {
		return 0, err
	}
	if ifb == nil {
		ifb = &netlink.Ifb{LinkAttrs: netlink.LinkAttrs{Name: name, MTU: ifbMTU, TxQLen: -1, Flags: net.FlagUp}}
		if err := c.AddLink(ifb); err != nil {
			return 0, fmt.Errorf("add a link for the queue, which needs the kernel module ifb: %w", err)
		}
	}
	return ifb.Attrs().Index, setQueue(c, ifb.Attrs().Index, b)
}

// pattern selects the frames that match all of its keys.
type pattern []nl.TcU32Key

// word matches the bits of a mask in the four bytes at an offset from the end of the Ethernet header.
func word(offset int32, mask, value uint32) nl.TcU32Key {
	return nl.TcU32Key{Off: offset, Mask: nl.Swap32(mask), Val: nl.Swap32(value)}
}

// allowed returns the frames that get the allowance. Broadcasts do not, because those of a large LAN would use it up, and
// an idle pod would then lose the answers of its own gateway.
func allowed() []pattern {
	const dhcpServer, dhcpClient, routerAdvertisement, neighborAdvertisement = 67, 68, 134, 136
	unicast := func(etherType uint32, keys ...nl.TcU32Key) pattern {
		return append(pattern{word(-16, 0x0100, 0), word(-4, 0xffff, etherType)}, keys...)
	}
	isDiscovery := word(4, 0xffff, unix.IPPROTO_ICMPV6<<8|255)
	hasNoOptions, isFirstFragment := word(0, 0xff<<24, 0x45<<24), word(4, 0x1fff, 0)
	return []pattern{
		unicast(unix.ETH_P_IP, word(8, 0xff<<16, unix.IPPROTO_UDP<<16), hasNoOptions, isFirstFragment,
			word(20, 0xffffffff, dhcpServer<<16|dhcpClient)),
		unicast(unix.ETH_P_ARP),
		unicast(unix.ETH_P_IPV6, isDiscovery, word(40, 0xfe<<24, routerAdvertisement<<24)), // and neighbor solicitations
		unicast(unix.ETH_P_IPV6, isDiscovery, word(40, 0xff<<24, neighborAdvertisement<<24)),
	}
}

// redirectsFor returns how many filters [addRedirects] leaves for a rate.
func redirectsFor(bits uint64) int {
	if bits == 0 {
		return 0
	}
	return len(allowed()) + 1
}

func countRedirects(c *rtlink.Conn, index int) (n int, _ error) {
	filters, err := c.Filters(index, netlink.HANDLE_MIN_INGRESS)
	for _, f := range filters {
		if f.Attrs().Priority == mark {
			n++
		}
	}
	return n, err
}

// filterOn identifies all of our filters on a link.
func filterOn(index int) *nl.TcMsg {
	return &nl.TcMsg{
		Ifindex: int32(index), Parent: netlink.HANDLE_MIN_INGRESS, Info: netlink.MakeHandle(mark, nl.Swap16(unix.ETH_P_ALL)),
	}
}

func deleteRedirects(c *rtlink.Conn, index int) error {
	found, err := countRedirects(c, index)
	if err == nil && found > 0 {
		err = c.Request(unix.RTM_DELTFILTER, 0, filterOn(index))
	}
	if err != nil {
		return fmt.Errorf("delete the redirects to the queues: %w", err)
	}
	return nil
}

// addRedirects passes all that a link receives through one of the ifbs. Unlike a hook of nftables, a tc filter stays
// with a link that KubeVirt renames.
func addRedirects(c *rtlink.Conn, from, ordinary, allowance int) error {
	qdisc := &nl.TcMsg{Ifindex: int32(from), Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT}
	err := c.Request(unix.RTM_NEWQDISC, unix.NLM_F_CREATE|unix.NLM_F_EXCL, qdisc, kind("clsact"))
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add a clsact qdisc, which needs the kernel module sch_ingress: %w", err)
	}
	for _, p := range allowed() { // The kernel tries filters in the order of their creation.
		if err := redirect(c, from, p, allowance); err != nil {
			return err
		}
	}
	return redirect(c, from, pattern{word(0, 0, 0)}, ordinary)
}

func redirect(c *rtlink.Conn, from int, p pattern, ifb int) error {
	selector := nl.TcU32Sel{Flags: nl.TC_U32_TERMINAL, Nkeys: uint8(len(p)), Keys: p}
	options := nl.NewRtAttr(nl.TCA_OPTIONS, nil)
	options.AddRtAttr(nl.TCA_U32_SEL, selector.Serialize())
	err := netlink.EncodeActions(options.AddRtAttr(nl.TCA_U32_ACT, nil), []netlink.Action{netlink.NewMirredAction(ifb)})
	if err == nil {
		err = c.Request(unix.RTM_NEWTFILTER, unix.NLM_F_CREATE, filterOn(from), kind("u32"), options)
	}
	if err != nil {
		return fmt.Errorf("add a tc filter, which needs the kernel modules cls_u32 and act_mirred: %w", err)
	}
	return nil
}
