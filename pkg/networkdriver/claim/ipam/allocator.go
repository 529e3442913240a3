// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/required"
)

const (
	// releaseTimeout bounds one attempt to release an address while a claim waits for the result.
	releaseTimeout = 2 * time.Second
	// minRetry and maxRetry bound the delay between background attempts to release an address.
	minRetry, maxRetry = time.Second, time.Minute
	// reconcileInterval is how often the addresses of the node's devices are read by name. listInterval is how often
	// the node's Address objects are listed when nothing else has triggered a list. Each list makes the API server scan
	// all addresses.
	reconcileInterval, listInterval = time.Hour, 24 * time.Hour
	// followUpInterval is how often Run looks at duplicates and at the objects that it has recreated.
	followUpInterval = 5 * time.Second
	// maxDraws is how many random blocks of a subnet are searched before the blocks are searched in order. maxBlocks
	// limits that second search.
	maxDraws, maxBlocks = 16, 4096
)

// Objects reads and writes CiliumNetworkDriverAddress objects on the API server.
type Objects interface {
	// Create creates the object. If the name exists, the error satisfies [apierrors.IsAlreadyExists].
	Create(ctx context.Context, address *v2alpha1.CiliumNetworkDriverAddress) error
	Get(ctx context.Context, name string) (*v2alpha1.CiliumNetworkDriverAddress, error)
	// GetCached is Get from the API server's cache, which saves the request to etcd and may be stale.
	GetCached(ctx context.Context, name string) (*v2alpha1.CiliumNetworkDriverAddress, error)
	// NamesInBlock is InBlock from the API server's cache for the names alone, which costs far less CPU time.
	NamesInBlock(ctx context.Context, network, block string) (sets.Set[string], error)
	// InBlock lists the addresses of a network in one block, or those of all networks if network is empty. Unless fresh
	// is set, the answer comes from the API server's cache and may be stale.
	InBlock(ctx context.Context, network, block string, fresh bool) ([]v2alpha1.CiliumNetworkDriverAddress, error)
	// Reserved lists the addresses of a network that have the given reservation label.
	Reserved(ctx context.Context, network, reservation string) ([]v2alpha1.CiliumNetworkDriverAddress, error)
	// OfGuest lists the addresses of a network that have the given value of [kubevirt.InstanceLabel].
	OfGuest(ctx context.Context, network, instance string) ([]v2alpha1.CiliumNetworkDriverAddress, error)
	// OfNode lists the node's addresses, including released ones. While a virtual machine migrates, its address is
	// listed for both nodes: spec.node names the source, and spec.secondUser the target.
	OfNode(ctx context.Context, node string) ([]v2alpha1.CiliumNetworkDriverAddress, error)
	// Update updates the object if its UID and resource version still match. Otherwise the error satisfies
	// [apierrors.IsConflict] or [apierrors.IsNotFound].
	Update(ctx context.Context, address *v2alpha1.CiliumNetworkDriverAddress) error
	// Delete deletes the object if its UID and resource version still match. Otherwise the error satisfies
	// [apierrors.IsConflict]. A missing object is not an error.
	Delete(ctx context.Context, address *v2alpha1.CiliumNetworkDriverAddress) error
}

// Allocator allocates and releases the IP addresses of the node's devices. While the node exists, no other component
// releases them, unless they were left to a migrated guest. Each address is one object, so the API server decides who
// gets it: only one Create of a name succeeds.
type Allocator struct {
	// Metrics is set from [Params.Metrics].
	Metrics *Metrics

	log     *slog.Logger
	objects Objects
	node    string
	// held is [Params.Held].
	held func() []*tables.DRAAllocation
	// nodeAddresses is [Params.NodeAddresses].
	nodeAddresses func() ([]netip.Addr, error)
	// cluster explains why a static IP is still taken.
	cluster Cluster
	// vmOf is [Params.VMOf].
	vmOf func(pod kubetypes.UID) kubevirt.VM

	mu sync.Mutex // guards the fields below
	// retained lists the devices that stayed in a pod after their claim was dropped. See [Allocator.Retain].
	retained map[claimDevice]bool
	// pendingRelease lists the devices whose addresses could not be released. If the journal could not be written
	// either, the journal may still list the address, so Run checks again until the object is gone.
	pendingRelease map[claimDevice]bool
	// request is the operator's last request for a check.
	request string

	// restored holds the objects that Run has recreated, by name. The release of a device may have come just before
	// that, so Run checks again when the device no longer has the address. Only Run uses the field.
	restored map[string]*v2alpha1.CiliumNetworkDriverAddress
	// duplicates is written under mu.
	duplicates concurrency.Watchable[Duplicates]

	full, crowded fullSubnets
	// spares is nil unless a [BackgroundAllocator] searches for them.
	spares *spares

	// wake tells Run to reconcile soon, and doubt to do so only if an address of a device has lost its object.
	wake, doubt concurrency.Signal
}

// claimDevice identifies a device of a claim.
type claimDevice struct {
	claim  kubetypes.UID
	device string
}

// Params are the dependencies of an [Allocator].
type Params struct {
	Logger  *slog.Logger
	Objects Objects
	// Node is the node's name.
	Node string
	// Held returns the node's devices that are in use, according to the journal and the allocation table. A device
	// whose journal entry is unreadable has no claim UID. A device that is being set up or released has Releasing set.
	Held func() []*tables.DRAAllocation
	// NodeAddresses returns the addresses of the node's interfaces, which are never allocated dynamically.
	NodeAddresses func() ([]netip.Addr, error)
	Metrics       *Metrics
	// Cluster lets errors say why a static IP is still taken.
	Cluster Cluster
	// VMOf returns from memory the virtual machine that a pod of the node runs. It is zero for an unknown pod.
	VMOf func(pod kubetypes.UID) kubevirt.VM
}

// NewAllocator returns the Allocator of one node.
func NewAllocator(p Params) *Allocator {
	required.Fields(p)
	return &Allocator{
		Metrics: p.Metrics, log: p.Logger, objects: p.Objects, node: p.Node, held: p.Held,
		retained: map[claimDevice]bool{}, pendingRelease: map[claimDevice]bool{}, nodeAddresses: p.NodeAddresses,
		restored: map[string]*v2alpha1.CiliumNetworkDriverAddress{}, cluster: p.Cluster, vmOf: p.VMOf,
	}
}

// object builds the Address object for one address of the row.
func (al *Allocator) object(row *tables.DRAAllocation, addr netip.Addr) *v2alpha1.CiliumNetworkDriverAddress {
	object := &v2alpha1.CiliumNetworkDriverAddress{
		TypeMeta: metav1.TypeMeta{APIVersion: v2alpha1.SchemeGroupVersion.String(), Kind: v2alpha1.AddressKind},
		ObjectMeta: metav1.ObjectMeta{
			Name:   v2alpha1.AddressName(row.Config.Network, addr),
			Labels: map[string]string{v2alpha1.LabelNetwork: row.Config.Network, v2alpha1.LabelBlock: v2alpha1.AddressBlock(addr)},
		},
		Spec: v2alpha1.CiliumNetworkDriverAddressSpec{
			Network: row.Config.Network, Address: addr.String(), Vlan: int32(row.Config.VLAN()), Pool: row.Pool,
			Node: al.node, Namespace: row.ClaimNamespace, State: v2alpha1.AddressInUse,
			Claim: v2alpha1.AddressOwner{Name: row.ClaimName, UID: string(row.ClaimUID)},
			Pod:   v2alpha1.AddressOwner{Name: row.PodName, UID: string(row.PodUID)}, Request: row.Request, Device: row.DeviceName,
		},
	}
	if row.Config.Joined.Reservation != nil {
		object.Spec.Reservation = *row.Config.Joined.Reservation
	}
	if vm := row.Config.VirtualMachine(); vm != nil {
		object.Spec.VirtualMachine = vm.AddressVirtualMachine
	}
	if owner := ownerLabel(row); owner != "" {
		object.Labels[v2alpha1.LabelReservation] = owner
	}
	if vm := al.vmOf(row.PodUID); vm.Exists() {
		object.Labels[kubevirt.InstanceLabel] = vm.Label(row.ClaimNamespace)
	}
	return object
}

// CheckOwnership returns an error unless all addresses of the row belong to its device. If the API server did not
// answer, the error satisfies [client.IsUnanswered].
func (al *Allocator) CheckOwnership(ctx context.Context, row *tables.DRAAllocation) error {
	for _, a := range row.Config.Joined.Addresses {
		want := al.object(row, a.Addr())
		present, err := al.objects.Get(ctx, want.Name)
		if err != nil {
			return fmt.Errorf("read the owner of address %s: %w", a.Addr(), client.Unanswered(err))
		}
		if !sameHolder(present, want) {
			return fmt.Errorf("address %s is not allocated to this device: %s %s assigns it to %s",
				a.Addr(), v2alpha1.AddressKind, present.Name, describeHolder(row, present))
		}
	}
	return nil
}

// sameHolder reports whether the object present is in use by the same holder that the object other names.
func sameHolder(present, other *v2alpha1.CiliumNetworkDriverAddress) bool {
	if sameInstance(present, other) {
		return slices.Contains(present.Spec.Users(), other.Spec.FirstUser())
	}
	return present.Spec.State != v2alpha1.AddressReleased && present.Spec.Holder() == other.Spec.Holder()
}
