// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package bandwidth

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	// mark is the major number of our queues and the priority of our filter, which tells them from a pod's own.
	mark        = 0x6e64 // "nd"
	queueHandle = mark << 16
	// ifbMTU is too small for IPv6, so the ifb gets no address and no route. Redirected packets may exceed it.
	ifbMTU = 1279
)

// target is an interface in a network namespace.
type target struct {
	netns, id string
	// index is the link that has the addresses. members has that link, or the links of its bond.
	index   int
	members []int
	isBond  bool
}

// link returns the link that has the addresses. Only the first member's row has the index of a bond, and that member may
// be absent.
func (t target) link(c *rtlink.Conn) (netlink.Link, error) {
	link, err := c.RequireIndex(t.index)
	if err == nil && t.isBond && link.Type() != "bond" {
		return c.RequireIndex(link.Attrs().MasterIndex)
	}
	return link, err
}

// ifbName names the link in which incoming packets wait. Linux can queue only what a link sends.
func (t target) ifbName() string {
	hash := fnv.New32a()
	hash.Write([]byte(t.id))
	return fmt.Sprintf("ifb-%08x", hash.Sum32())
}

// bucket has the sizes of a token bucket filter in bytes, and its rate in bytes per second.
type bucket struct {
	rate         uint64
	burst, queue uint32
}

// The packet sizes that the buckets are made for. A queue segments a GSO packet that exceeds its burst.
const (
	// outgoingPacket is a whole GSO packet with the headers of its segments. TCP limits what a socket has in the queue
	// only for whole packets. It would otherwise overflow the queue, and its lost packets would use up the policer's rate.
	outgoingPacket = 72 << 10
	// incomingPacket keeps that queue short, because no sender learns of the packets that wait there.
	incomingPacket = 16 << 10
)

// bucketFor allows a burst of 10 ms, which makes up for late timers, and a queue of 25 ms.
func bucketFor(bits uint64, packet int) bucket {
	rate, size := bits/8, uint64(packet)
	return bucket{rate, uint32(min(max(rate/100, size), 1<<30)), uint32(min(max(rate/40, 4*size), 4<<20))}
}

// set makes the kernel agree with the limit. A queue that stays keeps its packets and its counters.
func (t target) set(log *slog.Logger, limit types.Bandwidth) error {
	c, err := rtlink.DialPath(log, t.netns)
	if err != nil {
		return err
	}
	defer c.Close()
	link, err := t.link(c)
	if err != nil {
		return err
	}
	t.index = link.Attrs().Index
	if err := t.setEgress(c, bucketFor(limit.Egress, outgoingPacket)); err != nil {
		return err
	}
	const headers = 128
	return t.setIngress(c, bucketFor(limit.Ingress, max(incomingPacket, link.Attrs().MTU+headers)))
}

// setEgress gives the policer the queue's rate. The policer sees ordinary packets before the queue and all others too, so
// their sum keeps the limit. Its burst exceeds what the queue holds, so it drops nothing of a sender that adapts.
func (t target) setEgress(c *rtlink.Conn, b bucket) error {
	policer := firewall.Policer{Rate: b.rate, Burst: min(b.burst, b.queue) + b.queue}
	for _, index := range t.members {
		member, err := c.RequireIndex(index)
		if err != nil {
			return err
		}
		policer.Links = append(policer.Links, member.Attrs().Name)
	}
	if err := setQueue(c, t.index, b); err != nil {
		return err
	}
	return firewall.SetPolicer(t.netns, t.id, policer)
}

func (t target) setIngress(c *rtlink.Conn, b bucket) error {
	ifb, err := c.ByName(t.ifbName())
	if err != nil || ifb == nil && b.rate == 0 {
		return err
	}
	redirects, err := hasRedirect(c, t.index)
	if err != nil {
		return err
	}
	if redirects && (ifb == nil || b.rate == 0) { // A redirect without its ifb would drop everything.
		if err := c.Request(unix.RTM_DELTFILTER, 0, filterOn(t.index)); err != nil {
			return fmt.Errorf("delete the redirect to %s: %w", t.ifbName(), err)
		}
		redirects = false
	}
	if b.rate == 0 {
		return c.Delete(ifb.Attrs().Index)
	}
	if ifb == nil {
		ifb = &netlink.Ifb{LinkAttrs: netlink.LinkAttrs{Name: t.ifbName(), MTU: ifbMTU, TxQLen: -1, Flags: net.FlagUp}}
		if err := c.AddLink(ifb); err != nil {
			return fmt.Errorf("add a link for the queue, which needs the kernel module ifb: %w", err)
		}
	}
	if err := setQueue(c, ifb.Attrs().Index, b); err != nil || redirects {
		return err
	}
	return redirect(c, t.index, ifb.Attrs().Index)
}

func hasRedirect(c *rtlink.Conn, index int) (bool, error) {
	filters, err := c.Filters(index, netlink.HANDLE_MIN_INGRESS)
	return slices.ContainsFunc(filters, func(f netlink.Filter) bool { return f.Attrs().Priority == mark }), err
}

func kind(name string) *nl.RtAttr { return nl.NewRtAttr(nl.TCA_KIND, nl.ZeroTerminated(name)) }

// setQueue sets the root qdisc of a link. The rate 0 restores the default.
func setQueue(c *rtlink.Conn, index int, b bucket) error {
	root := &nl.TcMsg{Ifindex: int32(index), Handle: queueHandle, Parent: netlink.HANDLE_ROOT}
	if b.rate == 0 {
		// The kernel refuses these if the link has its default qdisc or one of the pod.
		err := c.Request(unix.RTM_DELQDISC, 0, root)
		if err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.EINVAL) {
			return fmt.Errorf("delete the queue: %w", err)
		}
		return nil
	}
	parameters := nl.TcTbfQopt{Limit: b.queue}
	parameters.Rate.Rate, parameters.Rate.Linklayer = uint32(min(b.rate, 1<<32-1)), nl.LINKLAYER_ETHERNET
	options := nl.NewRtAttr(nl.TCA_OPTIONS, nil)
	options.AddRtAttr(nl.TCA_TBF_PARMS, parameters.Serialize())
	options.AddRtAttr(nl.TCA_TBF_RATE64, nl.Uint64Attr(b.rate))
	options.AddRtAttr(nl.TCA_TBF_BURST, nl.Uint32Attr(b.burst))
	if err := c.Request(unix.RTM_NEWQDISC, unix.NLM_F_CREATE|unix.NLM_F_REPLACE, root, kind("tbf"), options); err != nil {
		return fmt.Errorf("add a queue, which needs the kernel module sch_tbf: %w", err)
	}
	return nil
}

func filterOn(index int) *nl.TcMsg {
	return &nl.TcMsg{
		Ifindex: int32(index), Parent: netlink.HANDLE_MIN_INGRESS, Info: netlink.MakeHandle(mark, nl.Swap16(unix.ETH_P_ALL)),
	}
}

// redirect passes all that a link receives through the ifb. Unlike a hook of nftables, a tc filter stays with a link
// that KubeVirt renames.
func redirect(c *rtlink.Conn, from, ifb int) error {
	qdisc := &nl.TcMsg{Ifindex: int32(from), Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT}
	err := c.Request(unix.RTM_NEWQDISC, unix.NLM_F_CREATE|unix.NLM_F_EXCL, qdisc, kind("clsact"))
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add a clsact qdisc, which needs the kernel module sch_ingress: %w", err)
	}
	all := nl.TcU32Sel{Flags: nl.TC_U32_TERMINAL, Nkeys: 1, Keys: make([]nl.TcU32Key, 1)}
	options := nl.NewRtAttr(nl.TCA_OPTIONS, nil)
	options.AddRtAttr(nl.TCA_U32_SEL, all.Serialize())
	err = netlink.EncodeActions(options.AddRtAttr(nl.TCA_U32_ACT, nil), []netlink.Action{netlink.NewMirredAction(ifb)})
	if err == nil {
		err = c.Request(unix.RTM_NEWTFILTER, unix.NLM_F_CREATE, filterOn(from), kind("u32"), options)
	}
	if err != nil {
		return fmt.Errorf("add a tc filter, which needs the kernel modules cls_u32 and act_mirred: %w", err)
	}
	return nil
}

// drops returns the packets that did not fit into the two queues.
func (t target) drops(log *slog.Logger) (egress, ingress uint64, _ error) {
	c, err := rtlink.DialPath(log, t.netns)
	if err != nil {
		return 0, 0, err
	}
	defer c.Close()
	link, err := t.link(c)
	if err != nil {
		return 0, 0, err
	}
	outgoing, incoming, err := t.queues(c, link)
	return outgoing.drops, incoming.drops, err
}

// queue is what the kernel says about one of our queues. It is zero if there is none.
type queue struct {
	// rate is in bytes per second.
	rate, drops uint64
}

// queues reads the queues of the link and of its ifb.
func (t target) queues(c *rtlink.Conn, link netlink.Link) (egress, ingress queue, _ error) {
	ifb, err := c.ByName(t.ifbName())
	if err != nil {
		return queue{}, queue{}, err
	}
	_, err = rtlink.Dump(c, unix.RTM_GETQDISC, unix.RTM_NEWQDISC, func(msg []byte) ([]struct{}, error) {
		switch qdisc := nl.DeserializeTcMsg(msg); {
		case qdisc.Handle != queueHandle:
		case int(qdisc.Ifindex) == link.Attrs().Index:
			egress = parseQueue(msg[nl.SizeofTcMsg:])
		case ifb != nil && int(qdisc.Ifindex) == ifb.Attrs().Index:
			ingress = parseQueue(msg[nl.SizeofTcMsg:])
		}
		return nil, nil
	}, &nl.TcMsg{})
	return egress, ingress, err
}

func parseQueue(attributes []byte) (q queue) {
	const drops = 12 // in struct tc_stats
	if stats := rtlink.Nested(attributes, nl.TCA_STATS); len(stats) >= drops+4 {
		q.drops = uint64(binary.NativeEndian.Uint32(stats[drops:]))
	}
	options := rtlink.Nested(attributes, nl.TCA_OPTIONS)
	if parameters := rtlink.Nested(options, nl.TCA_TBF_PARMS); len(parameters) >= nl.SizeofTcTbfQopt {
		q.rate = uint64(nl.DeserializeTcTbfQopt(parameters).Rate.Rate)
	}
	if rate := rtlink.Nested(options, nl.TCA_TBF_RATE64); len(rate) == 8 { // The kernel adds it for a rate above 32 bits.
		q.rate = binary.NativeEndian.Uint64(rate)
	}
	return q
}
