// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostfilter

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"
)

// rule returns what a rule does with the flow if it matches, and whether it certainly matches.
func (w walk) rule(exprs []expr.Any) (_ expr.Verdict, certain bool) {
	next := expr.Verdict{Kind: expr.VerdictContinue}
	certain = true
	var value []byte // what the previous expression has loaded, or nil if that is unknown
	for _, e := range exprs {
		loaded := value
		matches := true
		known := true
		value = nil
		switch e := e.(type) {
		case *expr.Verdict:
			return *e, certain
		case *expr.Reject:
			return expr.Verdict{Kind: expr.VerdictDrop}, certain
		case *expr.Queue:
			return expr.Verdict{Kind: expr.VerdictAccept}, false
		case *expr.Target:
			if e.Name == "REJECT" {
				return expr.Verdict{Kind: expr.VerdictDrop}, certain
			} else if e.Name != "LOG" && e.Name != "TCPMSS" { // A later rule may accept a mark, for example.
				return expr.Verdict{Kind: expr.VerdictAccept}, false
			}
		case *expr.Counter, *expr.Log:
		case *expr.Meta:
			value = w.meta(e.Key)
			if e.SourceRegister {
				return expr.Verdict{Kind: expr.VerdictAccept}, false
			}
		case *expr.Ct:
			value = map[expr.CtKey][]byte{expr.CtKeySTATE: word(expr.CtStateBitNEW), expr.CtKeySTATUS: word(0)}[e.Key]
		case *expr.Payload:
			value = w.payload(e)
		case *expr.Bitwise:
			for i := 0; i < len(e.Mask) && len(e.Mask) <= min(len(loaded), len(e.Xor)); i++ {
				value = append(value, loaded[i]&e.Mask[i]^e.Xor[i])
			}
		case *expr.Cmp:
			known = len(loaded) >= len(e.Data) && (e.Op == expr.CmpOpEq || e.Op == expr.CmpOpNeq)
			matches = bytes.HasPrefix(loaded, e.Data) == (e.Op == expr.CmpOpEq)
		case *expr.Lookup:
			matches, known = w.lookUp(e, loaded)
			if e.IsDestRegSet && (matches || !known) { // a map, such as a vmap
				return expr.Verdict{Kind: expr.VerdictAccept}, false
			}
		case *expr.Match:
			matches, known = matchOf(e)
		default:
			known = false
		}
		if known && !matches {
			return next, true
		}
		certain = certain && known
	}
	return next, true
}

func word(value uint32) []byte { return binary.NativeEndian.AppendUint32(nil, value) }

func (w walk) meta(key expr.MetaKey) []byte {
	name := make([]byte, unix.IFNAMSIZ)
	copy(name, w.Bridge)
	values := map[expr.MetaKey][]byte{
		expr.MetaKeyL4PROTO: {unix.IPPROTO_TCP}, expr.MetaKeyMARK: word(0),
		expr.MetaKeyBRIIIFNAME: name, expr.MetaKeyBRIOIFNAME: name,
	}
	if w.table.Family != nftables.TableFamilyBridge { // There, the interfaces are the ports.
		family, _ := w.family()
		values[expr.MetaKeyIIFNAME] = name
		values[expr.MetaKeyOIFNAME] = name
		values[expr.MetaKeyNFPROTO] = []byte{byte(family)}
	}
	return values[key]
}

// payload knows the protocol and the addresses in the IP header.
func (w walk) payload(p *expr.Payload) []byte {
	addr := w.Address.AsSlice()
	tcp := []byte{unix.IPPROTO_TCP}
	fields := map[uint32][]byte{9: tcp, 12: addr, 16: addr}
	if w.IPv6 {
		fields = map[uint32][]byte{6: tcp, 8: addr, 24: addr}
	}
	if field := fields[p.Offset]; p.Base == expr.PayloadBaseNetworkHeader && len(field) >= int(p.Len) {
		return field[:p.Len]
	}
	return nil
}

// lookUp knows only the sets that are part of a rule and have no ranges. Named sets can be huge.
func (w walk) lookUp(l *expr.Lookup, key []byte) (matches, known bool) {
	if key == nil {
		return false, false
	}
	set, err := w.conn.GetSetByName(w.table, l.SetName)
	if err != nil || !set.Anonymous || set.Interval {
		return false, false
	}
	elements, err := w.conn.GetSetElements(set)
	found := slices.ContainsFunc(elements, func(e nftables.SetElement) bool { return bytes.Equal(e.Key, key) })
	return found != l.Invert, err == nil && len(elements) > 0 && len(elements[0].Key) == len(key)
}

// matchOf knows the extensions of iptables that the rules of kube-proxy, Docker and ufw depend on.
func matchOf(m *expr.Match) (matches, known bool) {
	const byState = uint16(xt.ConntrackState)
	switch info := m.Info.(type) {
	case *xt.ConntrackMtinfo3:
		return (uint32(info.StateMask)&expr.CtStateBitNEW != 0) == (info.InvertFlags&byState == 0),
			info.MatchFlags&^uint16(xt.ConntrackStateAlias) == byState
	case *xt.Unknown:
		if data := *info; m.Name == "mark" && len(data) > 8 { // struct xt_mark_mtinfo1 has mark, mask and invert.
			return bytes.HasPrefix(data, word(0)) == (data[8] == 0), true
		}
	}
	return true, m.Name == "comment"
}
