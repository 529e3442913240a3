// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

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

	"github.com/cilium/networkdriver/internal/netpolicy"
)

// part is a part of a rule. Parts load a value into the register, test that value, or both.
type part []expr.Any

const register = unix.NFT_REG_1

// Offsets in the headers of TCP, UDP and SCTP.
const sourcePort, destinationPort = 0, 2

// Directions of a tracked connection.
const original, reply = 0, 1

var protocols = []struct {
	name   corev1.Protocol
	number byte
}{
	{corev1.ProtocolTCP, unix.IPPROTO_TCP},
	{corev1.ProtocolUDP, unix.IPPROTO_UDP},
	{corev1.ProtocolSCTP, unix.IPPROTO_SCTP},
}

type family struct {
	name   string
	number byte
	key    nftables.SetDatatype
	// sourceOffset locates the source address in the header. The destination follows it.
	sourceOffset uint32
}

var families = []family{
	{"ipv4", unix.NFPROTO_IPV4, nftables.TypeIPAddr, 12},
	{"ipv6", unix.NFPROTO_IPV6, nftables.TypeIP6Addr, 8},
}

func familyOf(addr netip.Addr) family {
	if addr.Is4() {
		return families[0]
	}
	return families[1]
}

func (f family) only() part        { return meta(expr.MetaKeyNFPROTO, f.number) }
func (f family) source() part      { return f.address(f.sourceOffset) }
func (f family) destination() part { return f.address(f.sourceOffset + f.key.Bytes) }

func (f family) address(offset uint32) part {
	return append(f.only(),
		&expr.Payload{DestRegister: register, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: f.key.Bytes})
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

func within(prefix netip.Prefix) part {
	return between(prefix.Addr().AsSlice(), netipx.PrefixLastIP(prefix).AsSlice())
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

func transport(protocol byte) part { return meta(expr.MetaKeyL4PROTO, protocol) }

func icmpv6(firstType, lastType byte) part {
	return slices.Concat(transport(unix.IPPROTO_ICMPV6), header(0, 1), between([]byte{firstType}, []byte{lastType}))
}

func flows(direction byte) part {
	return append(part{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: register}}, equals(direction)...)
}

// related matches ICMP errors about a tracked connection.
func related() part {
	state := binary.NativeEndian.AppendUint32(nil, expr.CtStateBitRELATED)
	return append(part{&expr.Ct{Key: expr.CtKeySTATE, Register: register}}, equals(state...)...)
}

func accept() part { return part{&expr.Verdict{Kind: expr.VerdictAccept}} }

func goTo(chain *nftables.Chain) part {
	return part{&expr.Verdict{Kind: expr.VerdictGoto, Chain: chain.Name}}
}

func drop(d netpolicy.Direction) part {
	return part{&expr.Objref{Type: unix.NFT_OBJECT_COUNTER, Name: counterName(d)}, &expr.Verdict{Kind: expr.VerdictDrop}}
}
