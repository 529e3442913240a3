// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package linkconfig

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

const (
	// Positions in struct tcmsg.
	tcHandle, tcParent, tcInfo = 8, 12, 16
	// sizeofMqprio is the size of struct tc_mqprio_qopt, and mqprioOffload is the position of its field hw.
	sizeofMqprio, mqprioOffload = 82, 17
)

// qdisc is an RTM_NEWQDISC message.
type qdisc struct{ message }

func (q qdisc) kind() string   { return unix.ByteSliceToString(q.Attrs[unix.TCA_KIND]) }
func (q qdisc) handle() uint32 { return binary.NativeEndian.Uint32(q.Header[tcHandle:]) }
func (q qdisc) parent() uint32 { return binary.NativeEndian.Uint32(q.Header[tcParent:]) }
func (q qdisc) isRoot() bool   { return q.parent() == netlink.HANDLE_ROOT }

// isRecordable reports whether the message is the qdisc's whole configuration. Other kinds have classes or tables that
// the kernel reports separately or not at all.
func (q qdisc) isRecordable() bool {
	return slices.Contains([]string{"mq", "mqprio", "fq", "fq_codel", "pfifo_fast", "pfifo", "bfifo"}, q.kind()) &&
		!q.has(unix.TCA_STAB)
}

// dumpQdiscs omits the qdiscs that the kernel attaches by default, which have the handle 0. A root comes before its
// children.
func dumpQdiscs(conn *rtlink.Conn, links map[int]bool) (qdiscs []qdisc, _ error) {
	found, err := dump(conn, unix.RTM_GETQDISC, newMessage(nl.SizeofTcMsg), func(header []byte) bool {
		return links[indexIn(header)] && qdisc{message{Header: header}}.handle() != 0
	})
	if err != nil && !errors.Is(err, unix.EOPNOTSUPP) { // the kernel may lack traffic control
		return nil, fmt.Errorf("list qdiscs: %w", err)
	}
	for _, m := range found {
		qdiscs = append(qdiscs, qdisc{m})
	}
	return qdiscs, nil
}

func readQdiscs(conn *rtlink.Conn, index int) (qdiscs []qdisc, _ error) {
	all, err := dumpQdiscs(conn, map[int]bool{index: true})
	for _, q := range all {
		if q.isRecordable() {
			qdiscs = append(qdiscs, q.asRequest())
		}
	}
	return qdiscs, err
}

func (q qdisc) asRequest() qdisc {
	q.message = q.only(unix.TCA_KIND, unix.TCA_OPTIONS)
	clear(q.Header[tcInfo:])
	switch options := q.Attrs[unix.TCA_OPTIONS]; {
	case q.kind() == "mqprio" && len(options) > sizeofMqprio && options[mqprioOffload] == 0:
		// The kernel reports attributes behind the structure that it accepts only with hardware offload.
		q.Attrs[unix.TCA_OPTIONS] = options[:sizeofMqprio]
	case q.kind() == "fq_codel":
		// The kernel keeps times in units of 1,024 ns and rounds down both ways, so each pod would cost a microsecond.
		nested := q.nested(unix.TCA_OPTIONS)
		for _, attr := range []uint16{nl.TCA_FQ_CODEL_TARGET, nl.TCA_FQ_CODEL_INTERVAL, nl.TCA_FQ_CODEL_CE_THRESHOLD} {
			if nested.has(attr) {
				nested.setNumber(attr, nested.number(attr)+1)
			}
		}
		q.Attrs[unix.TCA_OPTIONS] = nested.Serialize()
	}
	return q
}

// addQdiscs adds the qdiscs that a link lacks. It keeps those that the node's tools have configured meanwhile.
func (c *Config) addQdiscs(conn *rtlink.Conn, index int) error {
	if len(c.Qdiscs) == 0 {
		return nil
	}
	have, err := dumpQdiscs(conn, map[int]bool{index: true})
	if err != nil {
		return err
	}
	for _, q := range c.Qdiscs {
		if i := slices.IndexFunc(have, func(other qdisc) bool { return other.parent() == q.parent() }); i < 0 {
			if failure := conn.Request(unix.RTM_NEWQDISC, unix.NLM_F_CREATE|unix.NLM_F_EXCL, q.onLink(index)); failure != nil {
				err = errors.Join(err, fmt.Errorf("add the qdisc %s: %w", q.kind(), failure))
			}
		} else if q.isRoot() && have[i].handle() != q.handle() {
			break // the recorded children have no place below this root
		}
	}
	return err
}
