// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/traffic"
)

// Each table has a set to which its rules add the dropped packets, so it fills without a socket and without the agent.
const (
	examplesSet = "examples"
	// MaxExamples bounds the set. A full set takes no further example until one expires.
	MaxExamples     = 32
	exampleLifetime = 2 * time.Minute
	// collectInterval is how often the kernel frees expired examples. Its default is every second, in every pod.
	collectInterval = time.Minute
)

// The offsets of the fields in an example's key, which starts with the cause. Each field fills whole registers.
const (
	keyKind, keySource, keyDestination, keyProtocol, keyPort = 4, 8, 24, 40, 44
	keyLength                                                = 48
)

// The kinds of examples. One with MAC addresses has the EtherType as its protocol, and a VLAN tag as its port.
const ofMACs, ofIPv4, ofIPv6, ofARP = 0, 1, 2, 3

// addExamplesSet creates the table and the set unless the set exists. The library cannot set the interval of the
// kernel's collector, so this is a transaction of its own.
func (c *conn) addExamplesSet() error {
	if _, err := c.read.GetSetByName(c.table, examplesSet); err == nil {
		return nil
	}
	message := func(kind int, encode func(*netlink.AttributeEncoder)) netlink.Message {
		e := netlink.NewAttributeEncoder()
		e.ByteOrder = binary.BigEndian
		encode(e)
		attributes, _ := e.Encode() // Only a name of 64 KiB would fail.
		return netlink.Message{
			Header: netlink.Header{
				Type: netlink.HeaderType(unix.NFNL_SUBSYS_NFTABLES<<8 | kind), Flags: netlink.Request | netlink.Create,
			},
			Data: append([]byte{byte(c.table.Family), 0, 0, 0}, attributes...),
		}
	}
	boundary := func(kind netlink.HeaderType) netlink.Message {
		return netlink.Message{
			Header: netlink.Header{Type: kind, Flags: netlink.Request}, Data: []byte{0, 0, 0, unix.NFNL_SUBSYS_NFTABLES},
		}
	}
	return c.transact([]netlink.Message{
		boundary(unix.NFNL_MSG_BATCH_BEGIN),
		message(unix.NFT_MSG_NEWTABLE, func(e *netlink.AttributeEncoder) { e.String(unix.NFTA_TABLE_NAME, c.table.Name) }),
		message(unix.NFT_MSG_NEWSET, func(e *netlink.AttributeEncoder) {
			e.String(unix.NFTA_SET_TABLE, c.table.Name)
			e.String(unix.NFTA_SET_NAME, examplesSet)
			e.Uint32(unix.NFTA_SET_ID, 1)
			e.Uint32(unix.NFTA_SET_FLAGS, unix.NFT_SET_TIMEOUT|unix.NFT_SET_EVAL)
			e.Uint32(unix.NFTA_SET_KEY_TYPE, nftables.TypeInteger.GetNFTMagic())
			e.Uint32(unix.NFTA_SET_KEY_LEN, keyLength)
			e.Uint64(unix.NFTA_SET_TIMEOUT, uint64(exampleLifetime.Milliseconds()))
			e.Uint32(unix.NFTA_SET_GC_INTERVAL, uint32(collectInterval.Milliseconds()))
			e.Nested(unix.NFTA_SET_DESC, func(e *netlink.AttributeEncoder) error {
				e.Uint32(unix.NFTA_SET_DESC_SIZE, MaxExamples)
				return nil
			})
		}),
		boundary(unix.NFNL_MSG_BATCH_END),
	})
}

// keyOf moves each loaded field to its place in the key, and fills the rest of that place with zeros.
func keyOf(kind byte, source, destination, protocol, port part) (key part) {
	at := func(offset uint32) uint32 { return unix.NFT_REG32_00 + offset/4 }
	place := func(field part, offset, end uint32) {
		for _, load := range field {
			switch load := load.(type) {
			case *expr.Payload:
				moved := *load
				moved.DestRegister = at(offset)
				key = append(key, &moved)
				offset = offset + (load.Len+3)&^3
			case *expr.Meta:
				key = append(key, &expr.Meta{Key: load.Key, Register: at(offset)})
				offset = offset + 4
			}
		}
		if offset < end {
			key = append(key, &expr.Immediate{Register: at(offset), Data: make([]byte, end-offset)})
		}
	}
	place(part{&expr.Meta{Key: expr.MetaKeyMARK}}, 0, keyKind)
	key = append(key, &expr.Immediate{Register: at(keyKind), Data: []byte{kind, 0, 0, 0}})
	place(source, keySource, keyDestination)
	place(destination, keyDestination, keyProtocol)
	place(protocol, keyProtocol, keyPort)
	place(port, keyPort, keyLength)
	return append(key, &expr.Dynset{SrcRegKey: at(0), SetName: examplesSet, Operation: unix.NFT_DYNSET_OP_UPDATE})
}

// keepExamples adds the packet to the set in the first form that fits it. Keys have no source port and no ICMP
// checksum, with which one client would fill the set.
func (b *builder) keepExamples(chain *nftables.Chain) {
	const arpSender, arpTarget = 14, 24
	isFrame := b.table.Family == nftables.TableFamilyNetdev
	f := frames{builder: b, payload: untaggedPayload}
	network := networkHeader
	macs := keyOf(ofMACs, frameBytes(sourceMAC, 6), frameBytes(0, 6), f.etherType(), nil)
	if isFrame {
		network = f.at
		b.rule(chain, meta(expr.MetaKeyMARK, markOf(traffic.ForeignMAC)...), macs, discard())
	}
	for n, of := range families {
		match := b.only(of)
		protocol := part{&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: register}}
		port := header(destinationPort, 2)
		hasPort := part{}
		if isFrame {
			u := f.upperLayerAt(nextHeader, afterIPv6)
			if of == ipv4 {
				u = f.upperLayerAt(ipv4Protocol, afterIPv4)
				hasPort = f.has(0, ipv4WithoutOptions)
			}
			match = f.isType(of.etherType)
			protocol = u.protocol
			port = u.bytes(destinationPort, 2)
		}
		kind := byte(ofIPv4 + n)
		size := of.key.Bytes
		source, destination := network(of.sourceOffset, size), network(of.sourceOffset+size, size)
		b.rule(chain, match, hasPort, protocol, differs(unix.IPPROTO_ICMP), differs(unix.IPPROTO_ICMPV6),
			keyOf(kind, source, destination, protocol, port), discard())
		b.rule(chain, match, keyOf(kind, source, destination, protocol, nil), discard())
	}
	if b.table.Family == nftables.TableFamilyINet {
		return
	}
	b.rule(chain, f.isType(unix.ETH_P_ARP), keyOf(ofARP, network(arpSender, 4), network(arpTarget, 4), nil, nil), discard())
	b.rule(chain, f.isType(unix.ETH_P_8021Q),
		keyOf(ofMACs, frameBytes(sourceMAC, 6), frameBytes(0, 6), f.etherType(), f.at(0, 2)), discard())
	b.rule(chain, macs)
}

func exampleOf(key []byte, last time.Time) traffic.Example {
	e := traffic.Example{Cause: traffic.Cause(binary.NativeEndian.Uint32(key)), Last: last}
	port := binary.BigEndian.Uint16(key[keyPort:])
	size := net.IPv4len
	switch key[keyKind] {
	case ofMACs:
		e.Source = net.HardwareAddr(key[keySource:][:6]).String()
		e.Destination = net.HardwareAddr(key[keyDestination:][:6]).String()
		e.EtherType = binary.BigEndian.Uint16(key[keyProtocol:])
		e.VLAN = port & 0x0fff
		return e
	case ofIPv4:
		e.EtherType = unix.ETH_P_IP
	case ofIPv6:
		e.EtherType = unix.ETH_P_IPV6
		size = net.IPv6len
	case ofARP:
		e.EtherType = unix.ETH_P_ARP
	}
	source, _ := netip.AddrFromSlice(key[keySource:][:size])
	destination, _ := netip.AddrFromSlice(key[keyDestination:][:size])
	e.Source = source.String()
	e.Destination = destination.String()
	e.Protocol = key[keyProtocol]
	if slices.Contains([]byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP, unix.IPPROTO_SCTP}, e.Protocol) {
		e.Port = port
	}
	return e
}

// Examples returns what the tables have dropped in the last minutes, the oldest first.
func (Kernel) Examples(netns string, tables Tables) (examples []traffic.Example, _ error) {
	c, err := dial(netns, nil)
	if err != nil {
		return nil, err
	}
	defer c.close()
	buffer := make([]byte, 32<<10)
	for _, table := range []nftables.Table{
		{Family: nftables.TableFamilyNetdev, Name: sourcesPrefix + tables.Sources},
		{Family: nftables.TableFamilyINet, Name: policyPrefix + tables.Policy},
		{Family: nftables.TableFamilyBridge, Name: policyPrefix + tables.Policy},
		{Family: nftables.TableFamilyNetdev, Name: policyPrefix + tables.Policy},
	} {
		found, err := c.readExamples(table, buffer)
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return nil, fmt.Errorf("read the examples of dropped packets in table %s: %w", table.Name, err)
		}
		examples = append(examples, found[:min(len(found), MaxExamples)]...)
	}
	slices.SortFunc(examples, func(a, b traffic.Example) int { return a.Last.Compare(b.Last) })
	return examples, nil
}

// readExamples reads a bounded part of the dump. The library would load all of it, and a pod with NET_ADMIN can put any
// set here, whatever size it declares.
func (c *conn) readExamples(table nftables.Table, buffer []byte) (examples []traffic.Example, _ error) {
	const maxReads, generalHeader = 4, 4
	e := netlink.NewAttributeEncoder()
	e.String(unix.NFTA_SET_ELEM_LIST_TABLE, table.Name)
	e.String(unix.NFTA_SET_ELEM_LIST_SET, examplesSet)
	attributes, _ := e.Encode() // Only a name of 64 KiB would fail.
	socket, err := c.socket.SyscallConn()
	if err != nil {
		return nil, err
	}
	if _, err := c.socket.Send(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETSETELEM, Flags: netlink.Request | netlink.Dump},
		Data:   append([]byte{byte(table.Family), 0, 0, 0}, attributes...),
	}); err != nil {
		return nil, err
	}
	for range maxReads {
		var n int
		var readErr error
		if err := socket.Control(func(fd uintptr) { n, readErr = unix.Read(int(fd), buffer) }); err != nil || readErr != nil {
			return nil, errors.Join(err, readErr)
		}
		messages, err := syscall.ParseNetlinkMessage(buffer[:n])
		if err != nil {
			return nil, err
		}
		for _, m := range messages {
			switch m.Header.Type {
			case unix.NLMSG_DONE:
				return examples, nil
			case unix.NLMSG_ERROR:
				return nil, unix.Errno(-int32(binary.NativeEndian.Uint32(m.Data)))
			}
			examples = append(examples, parseExamples(m.Data[generalHeader:], time.Now())...)
		}
	}
	return nil, errors.New("the set is larger than the driver makes it")
}

// parseExamples skips the elements that are not of our form.
func parseExamples(list []byte, now time.Time) (examples []traffic.Example) {
	elements, _ := netlink.UnmarshalAttributes(attributesOf(list)[unix.NFTA_SET_ELEM_LIST_ELEMENTS])
	for _, element := range elements {
		attributes := attributesOf(element.Data)
		key := attributesOf(attributes[unix.NFTA_SET_ELEM_KEY])[unix.NFTA_DATA_VALUE]
		expiration := attributes[unix.NFTA_SET_ELEM_EXPIRATION]
		if len(key) == keyLength && len(expiration) == 8 {
			left := time.Duration(binary.BigEndian.Uint64(expiration)) * time.Millisecond
			examples = append(examples, exampleOf(key, now.Add(left-exampleLifetime)))
		}
	}
	return examples
}
