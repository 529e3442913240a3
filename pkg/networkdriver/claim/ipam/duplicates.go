// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/addresscheck"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Duplicates are the node's addresses that two devices have, because one got the address while the other's object was
// missing. A value is immutable.
type Duplicates struct {
	// unowned are those whose object belongs to the other device.
	unowned []duplicate
	// owned names the objects of this node's devices. The operator reports them.
	owned []string
}

// duplicate is the object that a device should have, and the one that exists.
type duplicate struct {
	want, owner *v2alpha1.CiliumNetworkDriverAddress
}

// Duplicates returns the allocator's duplicates, and a channel that is closed when they change.
func (al *Allocator) Duplicates() (Duplicates, <-chan struct{}) { return al.duplicates.Get() }

// ownerOf returns the named object if it belongs to another device than the row's, and otherwise nil.
func (d Duplicates) ownerOf(name string, row *tables.DRAAllocation) *v2alpha1.CiliumNetworkDriverAddress {
	for _, u := range d.unowned {
		if u.want.Name == name && u.want.Spec.Claim.UID == string(row.ClaimUID) &&
			u.want.Spec.Device == row.DeviceName {
			return u.owner
		}
	}
	return nil
}

// Describe returns the message for the claim of the row, or "" if its addresses are unique.
func (d Duplicates) Describe(row *tables.DRAAllocation) string {
	var texts []string
	for _, addr := range addressesOf([]*tables.DRAAllocation{row}) {
		name := v2alpha1.AddressName(row.Config.Network, addr)
		if owner := d.ownerOf(name, row); owner != nil {
			texts = append(texts, fmt.Sprintf("address %s is also allocated to %s", addr, describeHolder(row, owner)))
		} else if slices.Contains(d.owned, name) {
			texts = append(texts, fmt.Sprintf("address %s is also allocated to another pod", addr))
		}
	}
	if texts == nil {
		return ""
	}
	return problem.Sprintf("network %s: %s, because an Address object was lost",
		row.Config.Network, strings.Join(texts, ", and ")).Fix("recreate one of the two pods")
}

// Summarize returns what the NodeConfig's status says about the rows' addresses: the digest of those that should have
// an object, and the names of the objects that other devices own.
func (d Duplicates) Summarize(rows []*tables.DRAAllocation) (digest addresscheck.Digest, unowned []string) {
	for row, addr := range addressesOf(rows) {
		if name := v2alpha1.AddressName(row.Config.Network, addr); d.ownerOf(name, row) != nil {
			unowned = append(unowned, name)
		} else {
			digest.Add(name, string(row.ClaimUID))
		}
	}
	slices.Sort(unowned)
	unowned = slices.Compact(unowned)
	return digest, unowned[:min(len(unowned), addresscheck.MaxDuplicates)]
}

// Recheck makes the allocator read the objects of its devices' addresses by name, and repair them. All nodes do that at
// once, and a list would scan all Addresses for each. The operator finds the objects that no device has.
func (al *Allocator) Recheck() { al.doubt.Notify() }

// FollowOperator passes the annotations of the node's NodeConfig to the allocator. See package addresscheck.
func (al *Allocator) FollowOperator(annotations map[string]string) {
	rows := al.held()
	al.mu.Lock()
	defer al.mu.Unlock()
	d, _ := al.duplicates.Get()
	if owned := strings.Fields(annotations[addresscheck.DuplicatesAnnotation]); !slices.Equal(owned, d.owned) {
		al.duplicates.Set(Duplicates{d.unowned, owned})
	}
	if request := annotations[addresscheck.RequestAnnotation]; request != al.request {
		al.request = request
		if digest, _ := d.Summarize(rows); !digest.Satisfies(request) {
			al.reconcileSoon()
		}
	}
}

func (al *Allocator) setUnowned(unowned []duplicate) {
	al.mu.Lock()
	defer al.mu.Unlock()
	before, _ := al.duplicates.Get()
	for _, d := range unowned {
		if !slices.ContainsFunc(before.unowned, func(b duplicate) bool { return b.want.Spec == d.want.Spec }) {
			other := &d.owner.Spec
			al.log.With(logFields(d.want)...).Error(
				"Address was released externally and now two devices use it; delete one of the pods",
				"otherNode", other.Node, "otherPod", other.Namespace+"/"+other.Pod.Name)
		}
	}
	if len(before.unowned)+len(unowned) > 0 {
		al.duplicates.Set(Duplicates{unowned, before.owned})
	}
}

// anyEnded reports whether one of the two devices of a duplicate has released the address.
func (al *Allocator) anyEnded(ctx context.Context, unowned []duplicate) bool {
	return slices.ContainsFunc(unowned, func(d duplicate) bool {
		if !al.uses(d.want) {
			return true
		}
		present, err := al.objects.Get(ctx, d.want.Name)
		return apierrors.IsNotFound(err) || err == nil && !sameHolder(present, d.owner)
	})
}
