// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
)

// part is a part of a rule. Parts load a value into the register, test that value, or both.
type part []expr.Any

const register = unix.NFT_REG_1

// Offsets in the headers of TCP, UDP and SCTP.
const sourcePort, destinationPort = 0, 2

var protocols = []struct {
	name   corev1.Protocol
	number byte
}{
	{corev1.ProtocolTCP, unix.IPPROTO_TCP},
	{corev1.ProtocolUDP, unix.IPPROTO_UDP},
	{corev1.ProtocolSCTP, unix.IPPROTO_SCTP},
}

type family struct {
	name      string
	number    byte
	etherType uint16
	key       nftables.SetDatatype
	// sourceOffset locates the source address in the header. The destination follows it.
	sourceOffset uint32
}

var (
	ipv4     = family{"ipv4", unix.NFPROTO_IPV4, unix.ETH_P_IP, nftables.TypeIPAddr, 12}
	ipv6     = family{"ipv6", unix.NFPROTO_IPV6, unix.ETH_P_IPV6, nftables.TypeIP6Addr, 8}
	families = []family{ipv4, ipv6}
)

func familyOf(addr netip.Addr) family {
	if addr.Is4() {
		return ipv4
	}
	return ipv6
}

func (b *builder) only(f family) part {
	if b.t.Layer == IP {
		return meta(expr.MetaKeyNFPROTO, f.number)
	}
	return etherType(f.etherType)
}

func (b *builder) source(f family) part {
	return append(b.only(f), networkHeader(f.sourceOffset, f.key.Bytes)...)
}

func (b *builder) destination(f family) part {
	return append(b.only(f), networkHeader(f.sourceOffset+f.key.Bytes, f.key.Bytes)...)
}

// etherType looks behind the first VLAN tag. Only recent kernels also look behind a second one.
func etherType(number uint16) part { return meta(expr.MetaKeyPROTOCOL, bigEndian(number)...) }

func bigEndian(number uint16) []byte { return binary.BigEndian.AppendUint16(nil, number) }

func networkHeader(offset, length uint32) part {
	return part{&expr.Payload{DestRegister: register, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: length}}
}

func header(offset, length uint32) part {
	return part{&expr.Payload{DestRegister: register, Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: length}}
}

func equals(value ...byte) part {
	return part{&expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: value}}
}

func between(first, last []byte) part {
	if slices.Equal(first, last) {
		return equals(first...)
	}
	return part{&expr.Range{Op: expr.CmpOpEq, Register: register, FromData: first, ToData: last}}
}

func differs(value ...byte) part {
	return part{&expr.Cmp{Op: expr.CmpOpNeq, Register: register, Data: value}}
}

// anyBit tests whether the value has one of the bits.
func anyBit(mask ...byte) part {
	none := make([]byte, len(mask))
	return append(part{&expr.Bitwise{
		SourceRegister: register, DestRegister: register, Len: uint32(len(mask)), Mask: mask, Xor: none,
	}}, differs(none...)...)
}

func linkLocal() part {
	prefix := netip.MustParsePrefix("fe80::/10")
	return between(prefix.Addr().AsSlice(), netipx.PrefixLastIP(prefix).AsSlice())
}

// equalPorts tests whether the source port equals the destination port. nftables compares only with constants, so this
// tests for each bit that not just one of the ports has it.
func equalPorts() (p part) {
	for bit := range 16 {
		set, unset := bigEndian(1<<bit), bigEndian(0)
		p = slices.Concat(p, header(sourcePort, 4),
			part{&expr.Bitwise{
				SourceRegister: register, DestRegister: register, Len: 4, Mask: slices.Concat(set, set), Xor: make([]byte, 4),
			}},
			differs(slices.Concat(set, unset)...), differs(slices.Concat(unset, set)...))
	}
	return p
}

func lookup(set *nftables.Set) part {
	return part{&expr.Lookup{SourceRegister: register, SetName: set.Name, SetID: set.ID, IsDestRegSet: set.IsMap}}
}

func meta(key expr.MetaKey, value ...byte) part {
	return append(part{&expr.Meta{Key: key, Register: register}}, equals(value...)...)
}

func named(key expr.MetaKey, ifName string) part {
	padded := make([]byte, unix.IFNAMSIZ)
	copy(padded, ifName)
	return meta(key, padded...)
}

func indexed(key expr.MetaKey, index int) part {
	return meta(key, binary.NativeEndian.AppendUint32(nil, uint32(index))...)
}

// arriving and leaving tell prerouting from postrouting, in a chain that serves both.
func arriving() part { return indexed(expr.MetaKeyOIF, 0) }
func leaving() part  { return notIndexed(expr.MetaKeyOIF, 0) }

func notIndexed(key expr.MetaKey, index int) part {
	return append(part{&expr.Meta{Key: key, Register: register}},
		differs(binary.NativeEndian.AppendUint32(nil, uint32(index))...)...)
}

func transport(protocol byte) part { return meta(expr.MetaKeyL4PROTO, protocol) }

func icmpv6(firstType, lastType byte) part {
	return slices.Concat(transport(unix.IPPROTO_ICMPV6), header(0, 1), between([]byte{firstType}, []byte{lastType}))
}

func isReply() part {
	const reply = 1 // IP_CT_DIR_REPLY
	return append(part{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: register}}, equals(reply)...)
}

// inState matches the packets that connection tracking gives one of the states.
func inState(bits uint32) part {
	return append(part{&expr.Ct{Key: expr.CtKeySTATE, Register: register}},
		anyBit(binary.NativeEndian.AppendUint32(nil, bits)...)...)
}

func accept() part { return part{&expr.Verdict{Kind: expr.VerdictAccept}} }

func leave() part { return part{&expr.Verdict{Kind: expr.VerdictReturn}} }

func goTo(chain *nftables.Chain) part {
	return part{&expr.Verdict{Kind: expr.VerdictGoto, Chain: chain.Name}}
}

func jumpTo(chain *nftables.Chain) part {
	return part{&expr.Verdict{Kind: expr.VerdictJump, Chain: chain.Name}}
}
