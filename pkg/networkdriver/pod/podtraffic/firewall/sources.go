// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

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
	// FollowsParent is true for ipvlan, whose MAC address changes with its parent's. The frames that the kernel builds
	// then pass with any MAC address, because the kernel gives them the link's present one.
	FollowsParent bool
	// Tags are the VLANs whose tags the pod may send. The network assigns no addresses in them.
	Tags []types.VLANRange
	// Addresses are the pod's own. Routers are those that it must not use even in a family that is not checked.
	Addresses, Routers []netip.Addr
	// Former are further own addresses of a pod that has the rules of release 0.11.0.
	Former []netip.Addr
	// InterfaceIDs are the lower halves of the IPv6 addresses that the kernel makes for the interface.
	InterfaceIDs [][8]byte
	Elsewhere    Elsewhere
	IPv4, IPv6   FamilyCheck
	// LACP is true for a bond that negotiates with its switch.
	LACP bool
	// Infrastructure lets the pod act as a DHCP server or relay, as a router, and as a multicast querier.
	Infrastructure bool
}

// Elsewhere has the pod's addresses on other L2 segments. Linux sends from any of its addresses through the interface
// that has the route, so IP packets may have these sources. ARP and neighbor discovery may not.
type Elsewhere struct {
	Addresses    []netip.Addr
	InterfaceIDs [][8]byte
	// Subnets are those in which the pod has random addresses, and may therefore use any.
	Subnets []netip.Prefix
	// Except are the subnets of this segment, in which an address belongs to another host.
	Except []netip.Prefix
}

// FamilyCheck says how the addresses of one IP family are checked.
type FamilyCheck struct {
	// OnlyOwn refuses all other addresses.
	OnlyOwn bool
	// Assigned is true if the driver gives the interface addresses of this family.
	Assigned bool
	// Forwards allows any source in IP packets, but not in ARP and neighbor discovery.
	Forwards bool
}

// ErrNoEgressHook means that the kernel cannot check sources.
var ErrNoEgressHook = errors.New("the node's kernel lacks the egress hook of nftables")

func sourcesTable(name string) *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyNetdev, Name: sourcesPrefix + name}
}

// HasSources reports whether the network namespace has the rules with this name, or why it cannot have any.
func (Kernel) HasSources(netns, name string) (found bool, _ error) {
	err := inSourcesTable(netns, name, func(c *conn, chains []*nftables.Chain) error {
		// Only a transaction shows whether the kernel has the hook. This one leaves nothing.
		found = len(chains) > 0
		if !found {
			c.AddTable(c.table)
			c.hookEgress("lo")
			c.DelTable(c.table)
		}
		return nil
	})
	return found, err
}

// InstallSources replaces the rules with this name in one transaction, and keeps their counters. The links must be in
// the network namespace. A pod that has the rules of release 0.11.0 gets no further checks, and isFormer is then true.
func (k Kernel) InstallSources(netns, name string, s Sources) (isFormer bool, _ error) {
	err := inSourcesTable(netns, name, func(c *conn, chains []*nftables.Chain) error {
		if k.KeepsExamples {
			if err := c.addExamplesSet(); err != nil {
				return err
			}
		}
		f := frames{builder: &builder{conn: c, kernel: k}, Sources: s, payload: untaggedPayload}
		isFormer = areFormerRules(chains)
		if isFormer {
			f = f.withFormerRules()
		}
		c.AddTable(c.table)
		c.deleteChains(chains)
		f.hookLinks()
		return nil
	})
	if errors.Is(err, ErrNoEgressHook) && s.FollowsParent { // The kernel may lack only CONFIG_IP_ROUTE_CLASSID.
		s.FollowsParent = false
		return k.InstallSources(netns, name, s)
	}
	return isFormer, err
}

// areFormerRules reports whether the pod has started with the rules of release 0.11.0.
func areFormerRules(chains []*nftables.Chain) bool {
	return len(chains) > 0 && !slices.ContainsFunc(chains, func(c *nftables.Chain) bool { return c.Name == switchChain })
}

// RemoveSources removes the rules with this name, if there are any.
func (Kernel) RemoveSources(netns, name string) error {
	err := inSourcesTable(netns, name, func(c *conn, chains []*nftables.Chain) error {
		if len(chains) > 0 {
			c.DelTable(c.table)
		}
		return nil
	})
	if errors.Is(err, ErrNoEgressHook) {
		return nil
	}
	return err
}

// inSourcesTable commits what queue has queued. It looks the table's chains up first, because a transaction that deletes
// something, or that fails, makes its caller wait for an RCU grace period. A table without chains has no rules.
func inSourcesTable(netns, name string, queue func(*conn, []*nftables.Chain) error) error {
	c, err := dial(netns, sourcesTable(name))
	if err == nil {
		defer c.close()
		var chains []*nftables.Chain
		switch _, err = c.read.ListTableOfFamily(c.table.Name, c.table.Family); {
		case err == nil:
			chains, err = c.chains()
		case errors.Is(err, unix.ENOENT):
			err = nil
		}
		if err == nil {
			err = queue(c, chains)
		}
		if err == nil {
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
