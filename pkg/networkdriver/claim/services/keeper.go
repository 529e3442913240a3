// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package services is the agent's side of a Service's addresses. Package serviceaddress has the protocol. This package
// collects its input, and carries out its decisions.
//
// The [Keeper] runs one follower for each Address that the NodeConfig names, or whose addresses a pod of the node has.
// A follower does one thing at a time, so nothing is announced after the addresses have been removed.
package services

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/networks/serviceaddress"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/neighbor"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/required"
)

type address = v2alpha1.CiliumNetworkDriverAddress

// Objects reads and writes single Addresses. [Client] implements it.
type Objects interface {
	// Follow calls changed with each version of the object, or with nil while it is missing, until the context ends.
	Follow(ctx context.Context, name string, changed func(*address))
	// Get returns nil if the object is missing.
	Get(ctx context.Context, name string) (*address, error)
	// UpdateStatus fails if the object has changed.
	UpdateStatus(ctx context.Context, object *address) (*address, error)
}

// Executor changes the addresses of interfaces, and records that in their rows.
type Executor interface {
	AddServiceAddress(ctx context.Context, i podinterface.Interface, a types.ServiceAddress) error
	RemoveServiceAddress(ctx context.Context, i podinterface.Interface, object string) error
}

// Links reads and announces the addresses of interfaces.
type Links interface {
	CountAddresses(a *types.Attachment, addresses []netip.Prefix) (int, error)
	AnnounceOnce(a *types.Attachment, addresses []netip.Prefix) error
}

// Neighbors asks other hosts. [neighbor.Asker] implements it, and describes the methods.
type Neighbors interface {
	Link(*types.Attachment) error
	Answers(context.Context, *types.Attachment, neighbor.Question) (bool, error)
	Watch(ctx context.Context, a *types.Attachment, q neighbor.Question, interval time.Duration, report func(bool))
}

// Prober looks for other hosts with the addresses.
type Prober interface {
	FindOwner(ctx context.Context, row *tables.DRAAllocation, addresses []netip.Prefix) (string, error)
}

// Params are the dependencies of a [Keeper].
type Params struct {
	Logger      *slog.Logger
	Node        string
	DB          *statedb.DB
	Allocations statedb.Table[*tables.DRAAllocation]
	// Annotations returns those of the NodeConfig, and a channel that is closed when they change.
	Annotations func() (map[string]string, <-chan struct{})
	// Reserved returns the devices that the agent could not restore, and a channel that is closed when they change.
	Reserved func() (pools.Reserved, <-chan struct{})
	// NodeAddresses returns the addresses of the node's own interfaces.
	NodeAddresses func() ([]netip.Addr, error)

	Objects   Objects
	Executor  Executor
	Links     Links
	Neighbors Neighbors
	Prober    Prober
}

// Keeper moves the addresses of Services into and out of the node's pods.
type Keeper struct {
	Params

	mu sync.Mutex // guards followed
	// followed has the names of the objects that have a follower.
	followed map[string]bool
}

// New returns a Keeper. It panics if a dependency is missing.
func New(p Params) *Keeper {
	required.Fields(p)
	return &Keeper{Params: p}
}

// Run follows the node's Addresses until the context ends. The pods then keep what they have. Call it only once the
// allocation table is complete.
func (k *Keeper) Run(ctx context.Context) {
	k.followed = map[string]bool{}
	var running sync.WaitGroup
	defer running.Wait()
	follow := func(name string) {
		k.mu.Lock()
		defer k.mu.Unlock()
		if !k.followed[name] {
			k.followed[name] = true
			running.Go(panics.Guard(func() { newFollower(k, name).run(ctx) }))
		}
	}
	for row := range k.Allocations.All(k.DB.ReadTxn()) {
		for _, record := range row.ServiceAddresses {
			follow(record.Object)
		}
	}
	concurrency.Follow(ctx, k.Annotations, func(annotations map[string]string) {
		for _, name := range namesIn(annotations) {
			follow(name)
		}
	})
}

func namesIn(annotations map[string]string) []string {
	return strings.Fields(annotations[serviceaddress.NodeAnnotation])
}

// retire reports whether an idle follower may end. If not, the channel is closed when that may have changed.
func (k *Keeper) retire(name string) (bool, <-chan struct{}) {
	k.mu.Lock()
	defer k.mu.Unlock()
	annotations, changed := k.Annotations()
	if slices.Contains(namesIn(annotations), name) {
		return false, changed
	}
	delete(k.followed, name)
	return true, nil
}
