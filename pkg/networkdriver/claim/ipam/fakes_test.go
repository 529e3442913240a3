// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// fakeObjects is an in-memory API server for Address objects.
type fakeObjects struct {
	mu      sync.Mutex // guards the fields below
	objects map[string]v2alpha1.CiliumNetworkDriverAddress
	// blocks indexes the names of current and deleted objects by their network and block labels.
	blocks map[string]map[string]bool
	// reserved indexes the same names by reservation label.
	reserved map[string]map[string]bool
	// cached is the API server's stale cache, or nil if the cache is current.
	cached map[string]v2alpha1.CiliumNetworkDriverAddress
	uids   int
	calls  []string
	// answer, if set, can fail a call before or after the call takes effect.
	answer func(call string, done bool) error
}

func newObjects() *fakeObjects {
	return &fakeObjects{objects: map[string]v2alpha1.CiliumNetworkDriverAddress{}, blocks: map[string]map[string]bool{}, reserved: map[string]map[string]bool{}}
}

// answers sets the answer hook. nil removes it.
func (o *fakeObjects) answers(f func(call string, done bool) error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.answer = f
}

func (o *fakeObjects) call(call string, do func() error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.calls = append(o.calls, call)
	if o.answer != nil {
		if err := o.answer(call, false); err != nil {
			return err
		}
	}
	err := do()
	if o.answer != nil && err == nil {
		err = o.answer(call, true)
	}
	return err
}

func (o *fakeObjects) Create(_ context.Context, a *v2alpha1.CiliumNetworkDriverAddress) error {
	return o.call("create "+a.Name, func() error {
		if _, ok := o.objects[a.Name]; ok {
			return apierrors.NewAlreadyExists(v2alpha1.Resource(v2alpha1.AddressResource), a.Name)
		}
		o.uids++
		made := *a
		made.UID = kubetypes.UID(fmt.Sprint("uid", o.uids))
		made.ResourceVersion = "1"
		o.objects[a.Name] = made
		key := a.Labels[v2alpha1.LabelNetwork] + "/" + a.Labels[v2alpha1.LabelBlock]
		if o.blocks[key] == nil {
			o.blocks[key] = map[string]bool{}
		}
		o.blocks[key][a.Name] = true
		if label, ok := a.Labels[v2alpha1.LabelReservation]; ok {
			key := a.Spec.Network + "/" + label
			if o.reserved[key] == nil {
				o.reserved[key] = map[string]bool{}
			}
			o.reserved[key][a.Name] = true
		}
		return nil
	})
}

func (o *fakeObjects) Get(_ context.Context, name string) (a *v2alpha1.CiliumNetworkDriverAddress, err error) {
	return a, o.call("get "+name, func() error {
		found, ok := o.objects[name]
		if !ok {
			return apierrors.NewNotFound(v2alpha1.Resource(v2alpha1.AddressResource), name)
		}
		a = &found
		return nil
	})
}

func (o *fakeObjects) GetCached(ctx context.Context, name string) (*v2alpha1.CiliumNetworkDriverAddress, error) {
	return o.Get(ctx, name)
}

func (o *fakeObjects) NamesInBlock(ctx context.Context, network, block string) (sets.Set[string], error) {
	list, err := o.InBlock(ctx, network, block, false)
	names := sets.New[string]()
	for i := range list {
		names.Insert(list[i].Name)
	}
	return names, err
}

func (o *fakeObjects) InBlock(_ context.Context, network, block string, fresh bool) (found []v2alpha1.CiliumNetworkDriverAddress, err error) {
	return found, o.call("list "+network+" "+block, func() error {
		objects := o.objects
		if o.cached != nil && !fresh {
			objects = o.cached
		}
		for labels, names := range o.blocks {
			if network != "" && labels != network+"/"+block || !strings.HasSuffix(labels, "/"+block) {
				continue
			}
			for name := range names {
				if a, ok := objects[name]; ok {
					found = append(found, a)
				}
			}
		}
		return nil
	})
}

func (o *fakeObjects) Reserved(_ context.Context, network, reservation string) (found []v2alpha1.CiliumNetworkDriverAddress, err error) {
	return found, o.call("reserved "+network, func() error {
		for _, name := range slices.Sorted(maps.Keys(o.reserved[network+"/"+reservation])) {
			if a, ok := o.objects[name]; ok {
				found = append(found, a)
			}
		}
		return nil
	})
}

func (o *fakeObjects) OfGuest(_ context.Context, network, instance string,
) (found []v2alpha1.CiliumNetworkDriverAddress, err error) {
	return found, o.call("guest "+network, func() error {
		for _, a := range o.objects {
			if a.Spec.Network == network && a.Labels[kubevirt.InstanceLabel] == instance {
				found = append(found, a)
			}
		}
		return nil
	})
}

// Update enforces the same rules as the CRD.
func (o *fakeObjects) Update(_ context.Context, a *v2alpha1.CiliumNetworkDriverAddress) error {
	return o.call("update "+a.Name, func() error {
		present, ok := o.objects[a.Name]
		resource := v2alpha1.Resource(v2alpha1.AddressResource)
		switch {
		case !ok:
			return apierrors.NewNotFound(resource, a.Name)
		case present.UID != a.UID || present.ResourceVersion != a.ResourceVersion:
			return apierrors.NewConflict(resource, a.Name, errors.New("the object has changed"))
		case !a.Spec.ReservedAs(&present.Spec) || a.Spec.Address != present.Spec.Address:
			return apierrors.NewBadRequest("an address stays reserved for whom it is reserved")
		case present.Spec.State == v2alpha1.AddressInUse && a.Spec.Holder() != present.Spec.Holder():
			return apierrors.NewBadRequest("an address that is InUse is its device's until it is Released")
		case present.Spec.State == v2alpha1.AddressReleased && a.Spec.State == v2alpha1.AddressReleased:
			return apierrors.NewBadRequest("an address that is Released changes only as it is taken over, InUse")
		}
		changed := *a
		changed.ResourceVersion = present.ResourceVersion + "1"
		o.objects[a.Name] = changed
		return nil
	})
}

func (o *fakeObjects) OfNode(_ context.Context, node string) (found []v2alpha1.CiliumNetworkDriverAddress, err error) {
	return found, o.call("node "+node, func() error {
		for _, a := range o.objects {
			if a.Spec.Node == node {
				found = append(found, a)
			}
		}
		return nil
	})
}

func (o *fakeObjects) Delete(_ context.Context, a *v2alpha1.CiliumNetworkDriverAddress) error {
	return o.call("delete "+a.Name, func() error {
		present, ok := o.objects[a.Name]
		if ok && (present.UID != a.UID || present.ResourceVersion != a.ResourceVersion) {
			return apierrors.NewConflict(v2alpha1.Resource(v2alpha1.AddressResource), a.Name, errors.New("the object has changed"))
		}
		delete(o.objects, a.Name)
		return nil
	})
}

func (o *fakeObjects) names() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	var names []string
	for name := range o.objects {
		names = append(names, name)
	}
	return names
}

// node is one node's Allocator with a fake journal.
type node struct {
	*Allocator
	mu      sync.Mutex // guards the fields below
	journal map[string]*tables.DRAAllocation
}

func newNode(objects Objects, name string) *node {
	n := &node{journal: map[string]*tables.DRAAllocation{}}
	n.Allocator = NewAllocator(fakenode.Complete(Params{
		Logger: slog.New(slog.DiscardHandler), Objects: objects, Node: name, Metrics: NewMetrics(),
		Held: func() []*tables.DRAAllocation {
			n.mu.Lock()
			defer n.mu.Unlock()
			return slices.Collect(maps.Values(n.journal))
		},
	}))
	return n
}

func (n *node) save(row *tables.DRAAllocation) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.journal[string(row.ClaimUID)+"/"+row.DeviceName] = row
	return nil
}

func (n *node) remove(row *tables.DRAAllocation) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.journal, string(row.ClaimUID)+"/"+row.DeviceName)
}

// start runs the node's Allocator until the returned function is called.
func (n *node) start(t *testing.T) (ctx context.Context, end func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- n.Run(ctx) }()
	return ctx, func() {
		cancel()
		require.NoError(t, <-done)
	}
}

func subnet(t testing.TB, cidr, gateway string, ranges ...v2alpha1.AddressRange) types.Subnet {
	s := v2alpha1.NetworkSubnet{CIDR: cidr, Gateway: gateway, Ranges: ranges}
	set, err := s.Addresses()
	require.NoError(t, err)
	made := types.Subnet{Prefix: netip.MustParsePrefix(cidr), Addresses: set}
	if gateway != "" {
		made.Gateway = netip.MustParseAddr(gateway)
	}
	return made
}

func rowFor(claim string, subnets ...types.Subnet) *tables.DRAAllocation {
	return &tables.DRAAllocation{DeviceName: "vf0", ClaimUID: kubetypes.UID(claim), ClaimNamespace: "default", ClaimName: claim, PodName: "pod-" + claim,
		PodUID: kubetypes.UID("pod-" + claim), Request: "net",
		Config: types.DeviceConfig{Network: "storage", Joined: &types.Network{VLAN: 7, Offer: &types.Offer{Subnets: subnets}}}}
}
