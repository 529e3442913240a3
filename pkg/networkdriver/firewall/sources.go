// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package firewall

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Sources are what one interface of a pod may send as. The rules are at the egress hook of its links, which packet
// sockets pass too.
type Sources struct {
	// Links are the names of the interface's Ethernet links: its own, or the members of its bond.
	Links []string
	MACs  []net.HardwareAddr
	// Tags are the VLANs whose tags the pod may send. The network assigns no addresses in them.
	Tags []types.VLANRange
	// Addresses are the pod's own. Routers are those that it must not use even in a family that is not checked.
	Addresses, Routers []netip.Addr
	// InterfaceIDs are the lower halves of the IPv6 addresses that the kernel makes for the interface.
	InterfaceIDs [][8]byte
	IPv4, IPv6   FamilyCheck
}

// FamilyCheck says how the addresses of one IP family are checked.
type FamilyCheck struct {
	// OnlyOwn refuses all other addresses.
	OnlyOwn bool
	// Forwards allows any source in IP packets, but not in ARP and neighbor discovery.
	Forwards bool
}

// ErrNoEgressHook means that the kernel cannot check sources.
var ErrNoEgressHook = errors.New("the node's kernel lacks the egress hook of nftables")

func sourcesTable(name string) *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyNetdev, Name: "cilium-sources-" + name}
}

// HasSources reports whether the network namespace has the rules with this name, or why it cannot have any.
func (Kernel) HasSources(netns, name string) (found bool, _ error) {
	err := inSourcesTable(netns, name, func(c *conn, exists bool) {
		if found = exists; !found { // Only a transaction shows whether the kernel has the hook. This one leaves nothing.
			c.AddTable(c.table)
			c.hookEgress("lo")
			c.DelTable(c.table)
		}
	})
	return found, err
}

// InstallSources replaces the rules with this name in one transaction. The links must be in the network namespace.
func (Kernel) InstallSources(netns, name string, s Sources) error {
	return inSourcesTable(netns, name, func(c *conn, exists bool) {
		if exists {
			c.DelTable(c.table)
		}
		c.AddTable(c.table)
		frames{&builder{conn: c}, s, untaggedPayload}.hookLinks()
	})
}

// RemoveSources removes the rules with this name, if there are any.
func (Kernel) RemoveSources(netns, name string) error {
	err := inSourcesTable(netns, name, func(c *conn, exists bool) {
		if exists {
			c.DelTable(c.table)
		}
	})
	if errors.Is(err, ErrNoEgressHook) {
		return nil
	}
	return err
}

// inSourcesTable commits what queue has queued. It looks the table up first, because a transaction that deletes
// something, or that fails, makes its caller wait for an RCU grace period.
func inSourcesTable(netns, name string, queue func(c *conn, exists bool)) error {
	c, err := dial(netns, sourcesTable(name))
	if err == nil {
		defer c.close()
		_, err = c.ListTableOfFamily(c.table.Name, c.table.Family)
		if err == nil || errors.Is(err, unix.ENOENT) {
			queue(c, err == nil)
			err = (&builder{conn: c}).commit()
		}
	}
	switch {
	case err == nil:
		return nil
	// These are the answers without the hook or the family netdev, without nf_tables, and without nfnetlink.
	case errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.EINVAL), errors.Is(err, unix.EPROTONOSUPPORT):
		return ErrNoEgressHook
	}
	return fmt.Errorf("change nftables table %s: %w", sourcesTable(name).Name, err)
}
