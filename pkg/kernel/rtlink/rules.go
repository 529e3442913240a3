// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"fmt"
	"net"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// SomeRules returns the first wanted rules of a family, up to the limit. It decodes no other rule, because a pod can
// have any number. The rules lack their marks, ports and user IDs.
func (c *Conn) SomeRules(family, limit int, wanted func(protocol uint8, priority int) bool) ([]netlink.Rule, error) {
	var rules []netlink.Rule
	err := retry(func() error {
		rules = nil
		req := nl.NewNetlinkRequest(unix.RTM_GETRULE, unix.NLM_F_DUMP)
		req.AddData(&nl.RtMsg{RtMsg: unix.RtMsg{Family: uint8(family)}})
		return c.iterate(req, unix.RTM_NEWRULE, func(msg []byte) bool {
			protocol := uint8(0)
			priority := 0
			for kind, value := range Walk(msg[unix.SizeofRtMsg:]) {
				switch kind {
				case unix.FRA_PROTOCOL:
					protocol = value[0]
				case unix.FRA_PRIORITY:
					priority = int(nl.NativeEndian().Uint32(value))
				}
			}
			if wanted(protocol, priority) {
				rule := decodeRule(msg)
				rule.Protocol = protocol
				rule.Priority = priority
				rules = append(rules, *rule)
			}
			return len(rules) < limit
		})
	})
	if err != nil {
		return nil, fmt.Errorf("list rules of %s: %w", c.netns, err)
	}
	return rules, nil
}

func decodeRule(msg []byte) *netlink.Rule {
	header := nl.DeserializeRtMsg(msg)
	r := netlink.NewRule()
	r.Family = int(header.Family)
	r.Invert = header.Flags&unix.FIB_RULE_INVERT != 0
	number := func(value []byte) int { return int(nl.NativeEndian().Uint32(value)) }
	// The kernel reports a missing suppressor as -1, like the library.
	signed := func(value []byte) int { return int(int32(nl.NativeEndian().Uint32(value))) }
	prefix := func(value []byte, length uint8) *net.IPNet {
		return &net.IPNet{IP: append(net.IP(nil), value...), Mask: net.CIDRMask(int(length), 8*len(value))}
	}
	for kind, value := range Walk(msg[unix.SizeofRtMsg:]) {
		switch kind {
		case unix.FRA_TABLE:
			r.Table = number(value)
		case unix.FRA_GOTO:
			r.Goto = number(value)
		case unix.FRA_SUPPRESS_PREFIXLEN:
			r.SuppressPrefixlen = signed(value)
		case unix.FRA_SUPPRESS_IFGROUP:
			r.SuppressIfgroup = signed(value)
		case unix.FRA_SRC:
			r.Src = prefix(value, header.Src_len)
		case unix.FRA_DST:
			r.Dst = prefix(value, header.Dst_len)
		case unix.FRA_IIFNAME:
			r.IifName = unix.ByteSliceToString(value)
		case unix.FRA_OIFNAME:
			r.OifName = unix.ByteSliceToString(value)
		}
	}
	return r
}
