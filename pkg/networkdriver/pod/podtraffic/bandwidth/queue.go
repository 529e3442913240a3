// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package bandwidth

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	// mark is the major number of our queues and the priority of our filter, which tells them from a pod's own.
	mark        = 0x6e64 // "nd"
	queueHandle = mark << 16
	// storeParent is the only class of a queue.
	storeParent = queueHandle | 1
	// priorityKind sends those packets first to which the policer has given priority.
	priorityKind = "pfifo_fast"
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
	if err := t.setEgress(c, outgoingBucket(limit.Egress)); err != nil {
		return err
	}
	return t.setIngress(c, limit.Ingress, link.Attrs().MTU)
}

// setEgress gives the policer the queue's rate. The policer sees ordinary packets before the queue and all others too, so
// their sum keeps the limit. Its burst covers what the queue holds, so it drops nothing of a sender that adapts.
func (t target) setEgress(c *rtlink.Conn, b bucket) error {
	policer := firewall.Policer{Rate: b.rate, Burst: b.policerBurst()}
	if b.hasPriorities {
		policer.QueryRate = b.rate / 10 // More would delay DHCP and probes, which have the same priority.
	}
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
	link, err := c.RequireIndex(t.index)
	if err != nil {
		return err
	}
	if err := setStore(c, link, b); err != nil {
		return err
	}
	policer.Queued = link.Attrs().Name
	return firewall.SetPolicer(t.netns, t.id, policer)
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
	parameters.Rate.Rate = uint32(min(b.rate, 1<<32-1))
	parameters.Rate.Linklayer = nl.LINKLAYER_ETHERNET
	options := nl.NewRtAttr(nl.TCA_OPTIONS, nil)
	options.AddRtAttr(nl.TCA_TBF_PARMS, parameters.Serialize())
	options.AddRtAttr(nl.TCA_TBF_RATE64, nl.Uint64Attr(b.rate))
	options.AddRtAttr(nl.TCA_TBF_BURST, nl.Uint32Attr(b.burst))
	if err := c.Request(unix.RTM_NEWQDISC, unix.NLM_F_CREATE|unix.NLM_F_REPLACE, root, kind("tbf"), options); err != nil {
		return fmt.Errorf("add a queue, which needs the kernel module sch_tbf: %w", err)
	}
	return nil
}

// setStore sets the qdisc in which the packets of an outgoing queue wait. Both kinds are built into the kernel.
func setStore(c *rtlink.Conn, link netlink.Link, b bucket) error {
	if b.rate == 0 {
		return nil
	}
	index := link.Attrs().Index
	child := &nl.TcMsg{Ifindex: int32(index), Parent: storeParent}
	const replace = unix.NLM_F_CREATE | unix.NLM_F_REPLACE
	var err error
	if b.hasPriorities {
		// pfifo_fast has no parameters. It keeps the length that the link's transmit queue has at its creation.
		if err = c.Change(index, rtlink.Change{TxQLen: new(uint32(priorityPackets))}); err == nil {
			err = c.Request(unix.RTM_NEWQDISC, replace, child, kind(priorityKind))
			err = errors.Join(err, c.Change(index, rtlink.Change{TxQLen: new(uint32(link.Attrs().TxQLen))}))
		}
	} else {
		bytes := nl.NewRtAttr(nl.TCA_OPTIONS, nl.Uint32Attr(b.queue))
		err = c.Request(unix.RTM_NEWQDISC, replace, child, kind("bfifo"), bytes)
	}
	if err != nil {
		return fmt.Errorf("set the length of the queue: %w", err)
	}
	return nil
}

// drops returns the packets that did not fit into the queues.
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
	q, err := t.queues(c, link)
	return q.egress.drops, q.ingress.drops + q.allowance.drops, err
}

// queue is what the kernel says about one of our queues. It is zero if there is none.
type queue struct {
	// rate is in bytes per second.
	rate, drops uint64
}

// queues are those of one interface.
type queues struct {
	egress, ingress, allowance queue
	// hasPriorities is that of the outgoing [bucket].
	hasPriorities bool
}

// queues reads the queues of the link and of its ifbs.
func (t target) queues(c *rtlink.Conn, link netlink.Link) (found queues, _ error) {
	byIndex := map[int]*queue{link.Attrs().Index: &found.egress}
	for name, q := range map[string]*queue{t.ifbName(): &found.ingress, t.allowanceName(): &found.allowance} {
		ifb, err := c.ByName(name)
		if err != nil {
			return queues{}, err
		}
		if ifb != nil {
			byIndex[ifb.Attrs().Index] = q
		}
	}
	_, err := rtlink.Dump(c, unix.RTM_GETQDISC, unix.RTM_NEWQDISC, func(msg []byte) ([]struct{}, error) {
		qdisc := nl.DeserializeTcMsg(msg)
		attributes := msg[nl.SizeofTcMsg:]
		switch q := byIndex[int(qdisc.Ifindex)]; {
		case q != nil && qdisc.Handle == queueHandle:
			*q = parseQueue(attributes)
		case q == &found.egress && qdisc.Parent == storeParent:
			found.hasPriorities = unix.ByteSliceToString(rtlink.Nested(attributes, nl.TCA_KIND)) == priorityKind
		}
		return nil, nil
	}, &nl.TcMsg{})
	return found, err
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
