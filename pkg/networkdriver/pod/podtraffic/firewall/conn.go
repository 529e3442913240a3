// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
)

// socketBuffer holds the largest transaction, and an error for each of its messages. It is a limit, and reserves no
// memory.
const socketBuffer = 128 << 20

// conn is a connection for one table. Its embedded methods only queue changes, which [conn.Flush] sends.
type conn struct {
	*nftables.Conn
	// encoded receives the queued messages from the library.
	encoded []netlink.Message
	// read asks the kernel, through socket.
	read   *nftables.Conn
	socket *netlink.Conn
	table  *nftables.Table
}

func dial(netns string, table *nftables.Table) (*conn, error) {
	ns, err := netnamespace.Open(netns)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	c := &conn{table: table}
	c.Conn = &nftables.Conn{TestDial: func(messages []netlink.Message) ([]netlink.Message, error) {
		c.encoded = append(c.encoded, messages...)
		return nil, nil
	}}
	keep := func(socket *netlink.Conn) error { c.socket = socket; return nil }
	err = ns.Do(func() (err error) {
		c.read, err = nftables.New(nftables.AsLasting(), nftables.WithSockOptions(keep))
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("connect to nftables in %s: %w", netns, err)
	}
	if err := errors.Join(c.socket.SetReadBuffer(socketBuffer), c.socket.SetWriteBuffer(socketBuffer)); err != nil {
		c.close()
		return nil, fmt.Errorf("enlarge the buffers of the nftables socket: %w", err)
	}
	return c, nil
}

func (c *conn) close() { _ = c.read.CloseLasting() }

// Flush sends what is queued as one transaction. The library's own method has the kernel echo each rule and acknowledge
// each message, which costs more than the transaction itself.
func (c *conn) Flush() error {
	c.encoded = nil
	if err := c.Conn.Flush(); err != nil || len(c.encoded) == 0 {
		return err
	}
	return c.transact(c.encoded)
}

// transact sends a batch with its two boundaries, and returns the first error. The socket may then have unread replies.
func (c *conn) transact(batch []netlink.Message) error {
	for i := range batch {
		header := &batch[i].Header
		header.Flags &^= netlink.Acknowledge | netlink.Echo
		header.Sequence = 0
		header.PID = 0 // The socket fills them in.
	}
	// The kernel reports all failures unasked, and before this acknowledgement.
	batch[len(batch)-2].Header.Flags |= netlink.Acknowledge
	if _, err := c.socket.SendMessages(batch); err != nil {
		return err
	}
	_, err := c.socket.Receive()
	return err
}

// generation sends a request that the library lacks.
func (c *conn) generation() (Generation, error) {
	const headerLen = 4 // struct nfgenmsg
	replies, err := c.socket.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETGEN, Flags: netlink.Request},
		Data:   make([]byte, headerLen),
	})
	if err != nil {
		return 0, fmt.Errorf("read the nftables generation, which needs the kernel module nf_tables: %w", err)
	}
	for _, reply := range replies {
		attributes, _ := netlink.UnmarshalAttributes(reply.Data[headerLen:])
		for _, a := range attributes {
			if a.Type == unix.NFTA_GEN_ID {
				return Generation(binary.BigEndian.Uint32(a.Data)), nil
			}
		}
	}
	return 0, errors.New("the kernel reported no nftables generation")
}
