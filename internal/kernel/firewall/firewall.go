// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package firewall installs network policy in a pod's network namespace, as one nftables table for each interface.
package firewall

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/internal/netpolicy"
	"github.com/cilium/networkdriver/pkg/netnamespace"
)

// socketBuffer holds the largest transaction and the kernel's echo of it. It is a limit, and reserves no memory.
const socketBuffer = 128 << 20

// Table is the wanted state of one interface, which need not exist yet.
type Table struct {
	// Interface is the name of the interface in the pod.
	Interface string
	// Members are the interfaces under a bond. A socket can bind to them, so they must not carry IP by themselves.
	Members []string
	// Addresses are the interface's addresses. Linux accepts packets for them on any interface unless InVRF is set.
	Addresses []netip.Addr
	InVRF     bool
	// CheckSource drops packets that the pod sends from other addresses of the same families.
	CheckSource bool
	Rules       netpolicy.Rules
}

// Generation changes with every nftables transaction in a network namespace.
type Generation uint32

// Drops counts dropped packets by the direction of their connection.
type Drops [netpolicy.Directions]uint64

// Kernel reads and changes the tables in network namespaces.
type Kernel struct{}

// Install replaces the rules of an interface in one transaction. They are intact for as long as [Kernel.Generation]
// equals the result.
func (Kernel) Install(netns string, t Table) (Generation, error) {
	c, err := dial(netns, t.Interface)
	if err != nil {
		return 0, err
	}
	defer c.close()
	installed, err := c.update(t)
	if err != nil {
		// Someone may have changed the table in a way that an update cannot undo. A new socket has no unread replies.
		installed, err = recreate(netns, t)
	}
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EOPNOTSUPP) {
		err = fmt.Errorf("%w; the node's kernel needs the modules nf_tables and nft_ct", err)
	}
	if err != nil {
		return 0, fmt.Errorf("install nftables table %s: %w", c.table.Name, err)
	}
	return installed, nil
}

// update keeps the table's hooks and counters. A packet that is passing the former rules during the transaction still
// needs their sets, so the new ones get other names, and a second transaction deletes what is no longer used.
func (c *conn) update(t Table) (Generation, error) {
	before, err := c.generation()
	if err != nil {
		return 0, err
	}
	chains, sets, err := c.contents()
	if err != nil {
		return 0, err
	}
	if err := c.commit(t, before); err != nil || len(chains)+len(sets) == 0 {
		return before + 1, err
	}
	for _, chain := range chains {
		c.FlushChain(chain)
	}
	for _, set := range sets {
		c.DelSet(set)
	}
	for _, chain := range chains {
		c.DelChain(chain)
	}
	return before + 2, c.Flush()
}

func recreate(netns string, t Table) (Generation, error) {
	c, err := dial(netns, t.Interface)
	if err != nil {
		return 0, err
	}
	defer c.close()
	before, err := c.generation()
	if err != nil {
		return 0, err
	}
	if _, err := c.ListTableOfFamily(c.table.Name, c.table.Family); err == nil {
		c.DelTable(c.table)
	}
	return before + 1, c.commit(t, before)
}

func (c *conn) commit(t Table, before Generation) error {
	b := &builder{conn: c, suffix: fmt.Sprintf("-g%d", before+1)}
	if b.build(t); b.err != nil {
		return b.err
	}
	err := c.Flush()
	if errno, ok := errors.AsType[unix.Errno](err); ok {
		return errno // the library repeats it for each message
	}
	return err
}

// contents returns the table's named sets, and its chains except for the hooks.
func (c *conn) contents() (chains []*nftables.Chain, sets []*nftables.Set, err error) {
	all, err := c.ListChainsOfTableFamily(c.table.Family)
	for _, chain := range all {
		if _, hook := hooks[chain.Name]; chain.Table.Name == c.table.Name && !hook {
			chains = append(chains, chain)
		}
	}
	if len(chains) == 0 {
		return nil, nil, err
	}
	found, err := c.GetSets(c.table)
	for _, set := range found {
		if !set.Anonymous {
			sets = append(sets, set)
		}
	}
	return chains, sets, err
}

// Generation returns the current generation of a network namespace.
func (Kernel) Generation(netns string) (Generation, error) {
	c, err := dial(netns, "")
	if err != nil {
		return 0, err
	}
	defer c.close()
	return c.generation()
}

// Drops returns the counters of an interface.
func (Kernel) Drops(netns, ifName string) (drops Drops, err error) {
	c, err := dial(netns, ifName)
	if err != nil {
		return drops, err
	}
	defer c.close()
	objects, err := c.GetObjects(c.table)
	for _, object := range objects {
		for d := range netpolicy.Directions {
			if counter, ok := object.(*nftables.CounterObj); ok && counter.Name == counterName(d) {
				drops[d] = counter.Packets
			}
		}
	}
	return drops, err
}

// conn is a connection for the table of one interface.
type conn struct {
	*nftables.Conn
	socket *netlink.Conn
	table  *nftables.Table
}

func dial(netns, ifName string) (*conn, error) {
	ns, err := netnamespace.Open(netns)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	c := &conn{table: &nftables.Table{Family: nftables.TableFamilyINet, Name: "cilium-policy-" + ifName}}
	keep := func(socket *netlink.Conn) error { c.socket = socket; return nil }
	c.Conn, err = nftables.New(nftables.AsLasting(), nftables.WithNetNSFd(ns.FD), nftables.WithSockOptions(keep))
	if err != nil {
		return nil, fmt.Errorf("connect to nftables in %s: %w", netns, err)
	}
	if err := errors.Join(c.socket.SetReadBuffer(socketBuffer), c.socket.SetWriteBuffer(socketBuffer)); err != nil {
		c.close()
		return nil, fmt.Errorf("enlarge the buffers of the nftables socket: %w", err)
	}
	return c, nil
}

func (c *conn) close() { _ = c.CloseLasting() }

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
