// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tap

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// These are from linux/netfilter/nfnetlink_log.h.
const (
	logPacket, logConfig = unix.NFNL_SUBSYS_ULOG << 8, unix.NFNL_SUBSYS_ULOG<<8 | 1

	configCommand, configMode, configThreshold, configFlags = 1, 2, 5, 6
	commandBind, copyPacket, flagSequence                   = 1, 2, 1

	attrHeader, attrMark, attrTime, attrPayload, attrPrefix, attrSequence = 1, 2, 3, 9, 10, 12
	attrHardwareHeader, attrBridgeHeader                                  = 16, 21
)

// dropLogs shares the socket of a network namespace among streams, because a group of nfnetlink_log has only one.
type dropLogs struct {
	// opening is keyed by network namespace, and is held while its socket opens or closes.
	opening concurrency.KeyLocks[string]
	mu      sync.Mutex // guards the map and each log's listeners
	byNetNS map[string]*dropLog
}

type dropLog struct {
	socket *netlink.Conn
	// done is closed when the socket is no longer read.
	done      chan struct{}
	listeners []*listener
}

// listener gets the drops of one interface.
type listener struct {
	tables firewall.Tables
	queue  *queue
	number int
}

func (d *dropLogs) find(netns string) (log *dropLog, listeners []*listener) {
	d.mu.Lock()
	defer d.mu.Unlock()
	log = d.byNetNS[netns]
	if log != nil {
		listeners = log.listeners
	}
	return log, listeners
}

func (d *dropLogs) set(netns string, log *dropLog, listeners []*listener) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byNetNS == nil {
		d.byNetNS = map[string]*dropLog{}
	}
	d.byNetNS[netns] = log
	log.listeners = listeners
	if len(listeners) == 0 {
		delete(d.byNetNS, netns)
	}
}

// listen queues the listener's drops until leave is called.
func (d *dropLogs) listen(netns string, memory int, l *listener) (leave func(), _ error) {
	unlock, _ := d.opening.Lock(context.Background(), netns) // only a context can make it fail
	defer unlock()
	log, listeners := d.find(netns)
	if log == nil {
		socket, err := bindLog(netns, memory)
		if err != nil {
			return nil, fmt.Errorf("listen to group %d of nfnetlink_log: %w", firewall.LogGroup, err)
		}
		log = &dropLog{socket: socket, done: make(chan struct{})}
		defer func() { go panics.Guard(func() { d.read(netns, log) })() }()
	}
	d.set(netns, log, append(slices.Clip(listeners), l))
	return func() {
		unlock, _ := d.opening.Lock(context.Background(), netns)
		defer unlock()
		_, listeners := d.find(netns)
		listeners = slices.DeleteFunc(slices.Clone(listeners), func(other *listener) bool { return other == l })
		d.set(netns, log, listeners)
		if len(listeners) == 0 {
			_ = log.socket.Close()
			<-log.done
		}
	}, nil
}

func bindLog(netns string, memory int) (*netlink.Conn, error) {
	ns, err := netnamespace.Open(netns)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	socket, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{NetNS: ns.FD})
	if err != nil {
		return nil, err
	}
	e := netlink.NewAttributeEncoder()
	e.ByteOrder = binary.BigEndian
	e.Uint8(configCommand, commandBind)
	e.Bytes(configMode, []byte{0, 0, 0, 0, copyPacket, 0}) // A range of 0 copies whole packets.
	e.Uint32(configThreshold, 1)
	e.Uint16(configFlags, flagSequence)
	attributes, err := e.Encode()
	if err = errors.Join(err, socket.SetReadBuffer(memory/2), socket.SetOption(netlink.NoENOBUFS, true)); err == nil {
		_, err = socket.Send(netlink.Message{
			Header: netlink.Header{Type: logConfig, Flags: netlink.Request | netlink.Acknowledge},
			Data:   append(binary.BigEndian.AppendUint16([]byte{unix.AF_UNSPEC, 0}, firewall.LogGroup), attributes...),
		})
	}
	if err == nil {
		_, err = socket.Receive() // the acknowledgment, or a packet that shows the same
	}
	if err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	return socket, nil
}

// read passes packets to the listeners until the socket is closed. Gaps in their numbers show what was lost.
func (d *dropLogs) read(netns string, log *dropLog) {
	defer close(log.done)
	for next := uint32(0); ; {
		messages, err := log.socket.Receive()
		if err != nil {
			return
		}
		_, listeners := d.find(netns)
		for _, m := range messages {
			if m.Header.Type != logPacket {
				continue
			}
			f, table, sequence := parseDrop(m.Data)
			for _, l := range listeners {
				if l.tables.Has(table) && f.Dropped != 0 {
					f.Interface = l.number
					l.queue.miss(uint64(sequence - next))
					l.queue.add(f, netns)
				}
			}
			next = sequence + 1
		}
	}
}

func parseDrop(message []byte) (f traffic.Frame, table string, sequence uint32) {
	const generalHeader = 4 // struct nfgenmsg
	d, err := netlink.NewAttributeDecoder(message[generalHeader:])
	if err != nil {
		return f, "", 0
	}
	d.ByteOrder = binary.BigEndian
	f.UnixNano = time.Now().UnixNano()
	var header, linkLayer []byte
	for d.Next() {
		switch d.Type() {
		case attrHeader:
			header = d.Bytes()
		case attrMark:
			f.Dropped = traffic.Cause(d.Uint32())
		case attrTime:
			if t := d.Bytes(); len(t) == 16 {
				f.UnixNano = time.Unix(int64(binary.BigEndian.Uint64(t)), 1000*int64(binary.BigEndian.Uint64(t[8:]))).UnixNano()
			}
		case attrPayload:
			f.Data = d.Bytes()
		case attrPrefix:
			table = d.String()
		case attrSequence:
			sequence = d.Uint32()
		case attrHardwareHeader, attrBridgeHeader:
			linkLayer = d.Bytes()
		}
	}
	if len(header) < 3 || len(f.Data) == 0 {
		return traffic.Frame{}, table, sequence
	}
	etherType := binary.BigEndian.Uint16(header)
	hook := header[2]
	switch family := message[0]; {
	case family == unix.NFPROTO_NETDEV: // The egress hook has the whole frame.
	case len(linkLayer) == ethernetLength:
		f.Data = append(linkLayer, f.Data...)
	case family == unix.NFPROTO_IPV4: // The kernel has not recorded the protocol of a new packet yet.
		f.Data = withEthernet(unix.ETH_P_IP, f.Data)
	case family == unix.NFPROTO_IPV6:
		f.Data = withEthernet(unix.ETH_P_IPV6, f.Data)
	default:
		f.Data = withEthernet(etherType, f.Data)
	}
	f.Outgoing = hook != unix.NF_INET_PRE_ROUTING
	f.Length = len(f.Data)
	return f, table, sequence
}
