// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package agenttest

import (
	"net/netip"
	"sync"

	"github.com/cilium/hive/cell"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicecell"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/antispoof"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/bandwidth"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// withoutKernel keeps the parts off this machine's devices, namespaces and files.
func withoutKernel(kinds []device.Kind) []cell.Cell {
	return []cell.Cell{
		cell.DecorateAll(func(k devicecell.Kinds) devicecell.Kinds {
			k.All = kinds
			return k
		}),
		cell.DecorateAll(func(c wiring.Config) ownership.NICs {
			return ownership.NICs{Dir: nicowner.Dir(c.JournalDir + "-owners")}
		}),
		cell.DecorateAll(func(p ipam.Params) ipam.Params {
			p.NodeAddresses = func() ([]netip.Addr, error) { return nil, nil }
			return p
		}),
		cell.DecorateAll(func() pod.Firewall { return &filter{} }),
		cell.DecorateAll(func() antispoof.Links { return plainLinks{} }),
		cell.DecorateAll(func() bandwidth.Queues { return &queues{} }),
		cell.DecorateAll(func() antispoof.XDP { return &xdp{} }),
		// These jobs do nothing but compare the kernel with the tables.
		ReplaceJob("footprint", Idle), ReplaceJob("drops", Idle),
	}
}

// filter is a packet filter that takes all rules, and drops nothing.
type filter struct {
	// sources has the pairs of a network namespace and a name that have rules against forged frames.
	sources sync.Map
}

func (*filter) Install(string, firewall.Table) (firewall.Generation, error) { return 1, nil }
func (*filter) Remove(string, firewall.Table) error                         { return nil }
func (*filter) Generation(string) (firewall.Generation, error)              { return 1, nil }
func (*filter) Master(string, int) (firewall.Master, error)                 { return firewall.Master{}, nil }
func (*filter) Counts(...string) (map[string]firewall.Counts, error)        { return nil, nil }
func (*filter) Examples(string, firewall.Tables) ([]traffic.Example, error) { return nil, nil }

func (f *filter) HasSources(netns, name string) (bool, error) {
	_, found := f.sources.Load([2]string{netns, name})
	return found, nil
}

func (f *filter) InstallSources(netns, name string, _ firewall.Sources) (isFormer bool, _ error) {
	f.sources.Store([2]string{netns, name}, true)
	return false, nil
}

func (f *filter) RemoveSources(netns, name string) error {
	f.sources.Delete([2]string{netns, name})
	return nil
}

// plainLinks are interfaces that may send only from their own addresses.
type plainLinks struct{}

func (plainLinks) ReadSources(string, antispoof.Wanted) (s firewall.Sources, _ error) {
	s.IPv4.OnlyOwn = true
	s.IPv6.OnlyOwn = true
	return s, nil
}

// queues remembers the limit of each interface.
type queues struct{ limits sync.Map }

func (*queues) HasOwnQdisc(podinterface.Interface) bool { return false }

func (q *queues) Has(i podinterface.Interface, limit types.Bandwidth) bool {
	stored, _ := q.limits.LoadOrStore([2]string{i.NetNS(), i.ID()}, types.Bandwidth{})
	return stored == limit
}

func (q *queues) Set(i podinterface.Interface, limit types.Bandwidth) error {
	q.limits.Store([2]string{i.NetNS(), i.ID()}, limit)
	return nil
}

// xdp remembers the pods that may not use AF_XDP.
type xdp struct{ denied sync.Map }

func (*xdp) Load()                              {}
func (*xdp) Gap(kubetypes.UID) error            { return nil }
func (x *xdp) Deny(uid kubetypes.UID, _ string) { x.denied.Store(uid, true) }
func (x *xdp) Allow(uid kubetypes.UID)          { x.denied.Delete(uid) }

func (x *xdp) Denies(uid kubetypes.UID) bool {
	_, found := x.denied.Load(uid)
	return found
}
