// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package firewall installs network policy in a pod's network namespace. An interface has an nftables table for each
// [Layer]: the pod's own IP stack, the frames that a bridge in the pod forwards, and those of packet sockets.
package firewall

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
)

// The names of tables start with these.
const policyPrefix, sourcesPrefix = "cilium-policy-", "cilium-sources-"

// Layer selects the traffic that a table sees.
type Layer int

const (
	// IP is what the pod's IP stack sends, receives or routes.
	IP Layer = iota
	// Bridge is what passes the interface while it is a port of a bridge.
	Bridge
	// ClosedBridge replaces Bridge with a table that drops all frames, and therefore needs no connection tracking.
	ClosedBridge
	// Raw is what the pod sends past its IP stack. The table has no rules of policies, and drops all such IP packets.
	Raw
)

// Table is the wanted state of one interface in one layer. Except for Raw, the interface need not exist yet.
type Table struct {
	Layer Layer
	// Name identifies the tables of an interface that may have been renamed. The default is Interface.
	Name string
	// Interface is the name of the interface in the pod.
	Interface string
	// Index is the interface's index, which survives a rename. Only the layer IP can do without it.
	Index int
	// Members are the interfaces under a bond. A socket can bind to them, so they must not carry IP by themselves.
	Members []string
	// Addresses are the interface's addresses. Linux accepts packets for them on any interface unless InVRF is set.
	Addresses []netip.Addr
	InVRF     bool
	// CheckSource drops packets that the pod sends from other addresses of the same families.
	CheckSource bool
	// Routers are link-local IPv6 addresses that CheckSource denies to a guest. It may use all others.
	Routers []netip.Addr
	// UsesDHCP lets the agent's DHCP requests pass the layer Raw.
	UsesDHCP bool
	Rules    netpolicy.Rules
}

// id returns the table's family and name.
func (t Table) id() *nftables.Table {
	id := &nftables.Table{Family: nftables.TableFamilyBridge, Name: policyPrefix + cmp.Or(t.Name, t.Interface)}
	switch t.Layer {
	case IP:
		id.Family = nftables.TableFamilyINet
	case Raw:
		id.Family = nftables.TableFamilyNetdev
	}
	return id
}

// The errors of [Kernel.Install] for a kernel that cannot filter bridged frames.
var (
	ErrNoBridgeFamily    = errors.New("the node's kernel lacks the bridge family of nftables (module nft_meta_bridge)")
	ErrNoBridgeConntrack = errors.New("the node's kernel lacks the module nf_conntrack_bridge")
)

// missingFeature returns what the kernel lacks if that explains the error, and otherwise nil.
func missingFeature(layer Layer, err error) error {
	switch unknown := errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EOPNOTSUPP); {
	case layer == IP && unknown:
		return fmt.Errorf("%w; the node's kernel needs the modules nf_tables and nft_ct", err)
	case layer == Raw && (unknown || errors.Is(err, unix.EINVAL)):
		return ErrNoRawFilter
	case unknown:
		return ErrNoBridgeFamily
	case layer == Bridge && errors.Is(err, unix.EPROTO):
		return ErrNoBridgeConntrack
	}
	return nil
}

// Generation changes with every nftables transaction in a network namespace.
type Generation uint32

// Kernel reads and changes the tables in network namespaces. The rules always count their drops. [Probe] finds out what
// else the kernel lets them do.
type Kernel struct {
	// KeepsExamples is for [Kernel.Examples], and Logs is for [LogGroup].
	KeepsExamples, Logs bool
}

// Install replaces the rules of an interface in one transaction. They are intact for as long as [Kernel.Generation]
// equals the result.
func (k Kernel) Install(netns string, t Table) (Generation, error) {
	installed, err := k.update(netns, t)
	if err != nil && !errors.Is(err, unix.EPROTO) {
		// Someone may have changed the table in a way that an update cannot undo. Only an update adds the examples.
		installed, err = recreate(netns, t)
		if err == nil && k != (Kernel{}) {
			installed, err = k.update(netns, t)
		}
	}
	if missing := missingFeature(t.Layer, err); missing != nil && !errors.Is(err, netnamespace.ErrNone) {
		return 0, missing
	}
	if err != nil {
		return 0, fmt.Errorf("install nftables table %s: %w", t.id().Name, err)
	}
	return installed, nil
}

// Remove deletes a table if it exists.
func (Kernel) Remove(netns string, t Table) error {
	c, err := dial(netns, t.id())
	if errors.Is(err, unix.EPROTONOSUPPORT) {
		return nil // A kernel without nftables has no table.
	} else if err != nil {
		return err
	}
	defer c.close()
	switch _, err = c.read.ListTableOfFamily(c.table.Name, c.table.Family); {
	case errors.Is(err, unix.ENOENT), errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.EINVAL):
		return nil
	case err == nil:
		c.DelTable(c.table)
		err = c.Flush()
	}
	if err != nil {
		return fmt.Errorf("delete nftables table %s: %w", c.table.Name, err)
	}
	return nil
}

// update keeps the table's hooks and counters. A packet that is passing the former rules during the transaction still
// needs their sets, so the new ones get other names, and a later transaction deletes what is no longer used.
func (k Kernel) update(netns string, t Table) (Generation, error) {
	c, err := dial(netns, t.id())
	if err != nil {
		return 0, err
	}
	defer c.close()
	if k.KeepsExamples {
		if err := c.addExamplesSet(); err != nil {
			return 0, err
		}
	}
	before, err := c.generation()
	if err != nil {
		return 0, err
	}
	if t.Layer == Raw { // A hook cannot move to another interface.
		chains, err := c.chains()
		if err != nil {
			return 0, err
		}
		c.deleteChains(chains)
		return before + 1, c.prepare(k, t, before).activate()
	}
	chains, sets, err := c.contents()
	if err != nil {
		return 0, err
	}
	b := c.prepare(k, t, before)
	// Newer kernels fill a set of intervals only after the rules of its transaction have taken effect. Those rules
	// would drop allowed packets meanwhile.
	if b.sets > 0 {
		if err := b.commit(); err != nil {
			return 0, err
		}
		before++
	}
	if err := b.activate(); err != nil || len(chains)+len(sets) == 0 {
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
	c, err := dial(netns, t.id())
	if err != nil {
		return 0, err
	}
	defer c.close()
	before, err := c.generation()
	if err != nil {
		return 0, err
	}
	if _, err := c.read.ListTableOfFamily(c.table.Name, c.table.Family); err == nil {
		c.DelTable(c.table)
	}
	return before + 1, c.prepare(Kernel{}, t, before).activate()
}

func (c *conn) chains() ([]*nftables.Chain, error) {
	all, err := c.read.ListChainsOfTableFamily(c.table.Family)
	return slices.DeleteFunc(all, func(chain *nftables.Chain) bool { return chain.Table.Name != c.table.Name }), err
}

// deleteChains queues the deletion of all of the table's chains. Its counters and examples stay.
func (c *conn) deleteChains(all []*nftables.Chain) {
	if len(all) > 0 {
		c.FlushTable(c.table)
	}
	for _, chain := range all {
		c.DelChain(&nftables.Chain{Table: c.table, Name: chain.Name})
	}
}

// contents returns the table's named sets except for the examples, and its chains except for the hooks.
func (c *conn) contents() (chains []*nftables.Chain, sets []*nftables.Set, err error) {
	all, err := c.chains()
	for _, chain := range all {
		if _, hook := hooks[chain.Name]; !hook {
			chains = append(chains, chain)
		}
	}
	if len(chains) == 0 {
		return nil, nil, err
	}
	found, err := c.read.GetSets(c.table)
	for _, set := range found {
		if !set.Anonymous && set.Name != examplesSet {
			sets = append(sets, set)
		}
	}
	return chains, sets, err
}

// Generation returns the current generation of a network namespace.
func (Kernel) Generation(netns string) (Generation, error) {
	c, err := dial(netns, nil)
	if err != nil {
		return 0, err
	}
	defer c.close()
	return c.generation()
}
