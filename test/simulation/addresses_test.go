// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
)

// theNetwork has fewer addresses than there are devices that can join it. Its IPv4 addresses span two subnets and two
// blocks.
var theNetwork = v2alpha1.CiliumNetworkDriverNetwork{
	ObjectMeta: metav1.ObjectMeta{Name: "storage"},
	Spec: v2alpha1.CiliumNetworkDriverNetworkSpec{
		NamespaceSelector: &v2alpha1.LabelSelector{}, Vlan: 77,
		Subnets: []v2alpha1.NetworkSubnet{
			{CIDR: "192.0.2.0/23", Ranges: []v2alpha1.AddressRange{{From: "192.0.2.254", To: "192.0.3.1"}}},
			{CIDR: "198.51.100.0/29", Gateway: "198.51.100.1", Exclude: []string{"198.51.100.4/30"}},
			{CIDR: "2001:db8::/64", Ranges: []v2alpha1.AddressRange{{From: "2001:db8::fd", To: "2001:db8::102"}}},
		},
	},
}

// network returns theNetwork with one more address of each family for each share on the node, so that all pods can run
// once the faults stop.
func (s *sim) network() v2alpha1.CiliumNetworkDriverNetwork {
	n := theNetwork.DeepCopy()
	if s.hasKinds() {
		n.Spec.Subnets[0].Ranges[0].To = fmt.Sprint("192.0.3.", 1+shareCount)
		n.Spec.Subnets[2].Ranges[0].To = fmt.Sprintf("2001:db8::%x", 0x102+shareCount)
	}
	if s.probesAddresses() {
		n.Spec.DuplicateAddressDetection = v2alpha1.DetectionPrevent
	}
	if s.usesDHCP() {
		n.Spec.Subnets = n.Spec.Subnets[2:]
		n.Spec.DHCP = &v2alpha1.NetworkDHCP{}
	}
	return *n
}

// chooseUse configures the claim either for a userspace driver or for a kernel interface, which may join the network.
func (s *sim) chooseUse(c *claim, program bool) {
	switch {
	case program:
		c.driver = v2alpha1.DriverVFIO
	case s.chance(0.6):
		c.network = theNetwork.Name
		c.vlan = int(theNetwork.Spec.Vlan)
	}
}

// objects is a process's client for the networks and addresses in the API server.
type objects struct{ client }

var (
	_ ipam.Reader  = objects{}
	_ ipam.Objects = objects{}
)

func (o objects) ListNetworks(ctx context.Context) (all []v2alpha1.CiliumNetworkDriverNetwork, err error) {
	err = o.request(ctx, "list networks", func() error {
		for i := range o.sim.api.networks {
			all = append(all, *o.sim.api.networks[i].DeepCopy())
		}
		return nil
	})
	return all, err
}

func (o objects) ListNetwork(ctx context.Context, name string) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	all, err := o.ListNetworks(ctx)
	isOther := func(network v2alpha1.CiliumNetworkDriverNetwork) bool { return network.Name != name }
	return slices.DeleteFunc(slices.Clone(all), isOther), err
}

func (o objects) NamespaceLabels(context.Context, string) (labels.Set, error) { return nil, nil }

func (o objects) Create(ctx context.Context, address *v2alpha1.CiliumNetworkDriverAddress) error {
	return o.request(ctx, "create address "+address.Name, func() error {
		s := o.sim
		if s.api.addresses[address.Name] != nil {
			if s.mutant.takeTaken {
				return nil
			}
			return apierrors.NewAlreadyExists(v2alpha1.Resource(v2alpha1.AddressResource), address.Name)
		}
		made := address.DeepCopy()
		made.UID = kubetypes.UID(s.name("uid-address"))
		s.api.addresses[address.Name] = made
		address.UID = made.UID
		return nil
	})
}

func (o objects) Get(ctx context.Context, name string) (address *v2alpha1.CiliumNetworkDriverAddress, err error) {
	err = o.request(ctx, "get address "+name, func() error {
		present := o.sim.api.addresses[name]
		if present == nil {
			return apierrors.NewNotFound(v2alpha1.Resource(v2alpha1.AddressResource), name)
		}
		address = present.DeepCopy()
		return nil
	})
	return address, err
}

func (o objects) GetCached(ctx context.Context, name string) (*v2alpha1.CiliumNetworkDriverAddress, error) {
	return o.Get(ctx, name)
}

func (o objects) NamesInBlock(ctx context.Context, network, block string) (sets.Set[string], error) {
	list, err := o.InBlock(ctx, network, block, false)
	names := sets.New[string]()
	for i := range list {
		names.Insert(list[i].Name)
	}
	return names, err
}

func (o objects) InBlock(ctx context.Context, network, block string, fresh bool) ([]v2alpha1.CiliumNetworkDriverAddress, error) {
	return o.list(ctx, "in block "+block, !fresh, func(a *v2alpha1.CiliumNetworkDriverAddress) bool {
		return (network == "" || a.Labels[v2alpha1.LabelNetwork] == network) && a.Labels[v2alpha1.LabelBlock] == block
	})
}

func (o objects) Reserved(ctx context.Context, network, reservation string) ([]v2alpha1.CiliumNetworkDriverAddress, error) {
	return o.list(ctx, "reserved "+reservation, false, func(a *v2alpha1.CiliumNetworkDriverAddress) bool {
		return a.Labels[v2alpha1.LabelNetwork] == network && a.Labels[v2alpha1.LabelReservation] == reservation
	})
}

func (o objects) OfGuest(ctx context.Context, network, instance string) ([]v2alpha1.CiliumNetworkDriverAddress, error) {
	return o.list(ctx, "of guest "+instance, false, func(a *v2alpha1.CiliumNetworkDriverAddress) bool {
		return a.Labels[v2alpha1.LabelNetwork] == network && a.Labels[kubevirt.InstanceLabel] == instance
	})
}

func (o objects) OfNode(ctx context.Context, node string) ([]v2alpha1.CiliumNetworkDriverAddress, error) {
	return o.list(ctx, "of "+node, false, func(a *v2alpha1.CiliumNetworkDriverAddress) bool {
		return a.Spec.Node == node || a.Spec.SecondUser.Node == node
	})
}

// list returns the matching addresses from the API server, or from its cache, which is sometimes stale.
func (o objects) list(ctx context.Context, which string, cached bool, wanted func(*v2alpha1.CiliumNetworkDriverAddress) bool) (
	found []v2alpha1.CiliumNetworkDriverAddress, err error,
) {
	err = o.request(ctx, "list addresses "+which, func() error {
		api := o.sim.api
		addresses := api.sortedAddresses()
		if cached && o.sim.chance(0.5) {
			addresses = api.cached
		} else {
			api.cached = addresses
		}
		for _, a := range addresses {
			if wanted(a) {
				found = append(found, *a.DeepCopy())
			}
		}
		return nil
	})
	return found, err
}

func (o objects) Update(ctx context.Context, address *v2alpha1.CiliumNetworkDriverAddress) error {
	return o.request(ctx, "update address "+address.Name, func() error {
		present := o.sim.api.addresses[address.Name]
		switch {
		case present == nil:
			return apierrors.NewNotFound(v2alpha1.Resource(v2alpha1.AddressResource), address.Name)
		case present.UID != address.UID || present.ResourceVersion != address.ResourceVersion:
			return apierrors.NewConflict(v2alpha1.Resource(v2alpha1.AddressResource), address.Name, errors.New("it was changed"))
		case o.sim.mutant.releaseWithSource && present.Spec.SecondUser == address.Spec.FirstUser():
			delete(o.sim.api.addresses, address.Name)
			return nil
		}
		changed := address.DeepCopy()
		changed.ResourceVersion = o.sim.name("version")
		o.sim.api.addresses[address.Name] = changed
		return nil
	})
}

func (o objects) Delete(ctx context.Context, address *v2alpha1.CiliumNetworkDriverAddress) error {
	return o.request(ctx, "delete address "+address.Name+" "+string(address.UID), func() error {
		present := o.sim.api.addresses[address.Name]
		if present != nil && (present.UID != address.UID || present.ResourceVersion != address.ResourceVersion) {
			return apierrors.NewConflict(v2alpha1.Resource(v2alpha1.AddressResource), address.Name, errors.New("it was changed"))
		}
		delete(o.sim.api.addresses, address.Name)
		return nil
	})
}

// releaseOn releases an address of a lost node, as the operator does.
func (o objects) releaseOn(ctx context.Context, node string, address *v2alpha1.CiliumNetworkDriverAddress) error {
	switch spec := &address.Spec; {
	case spec.State == v2alpha1.AddressReleased:
		return nil
	case spec.IsShared() && spec.Node == node:
		*spec = spec.Without(spec.FirstUser())
	case spec.IsShared():
		*spec = spec.Without(spec.SecondUser)
	case spec.IsReserved():
		spec.State = v2alpha1.AddressReleased
	default:
		return o.Delete(ctx, address)
	}
	return o.Update(ctx, address)
}

func (a *apiServer) sortedAddresses() []*v2alpha1.CiliumNetworkDriverAddress {
	return slices.SortedFunc(maps.Values(a.addresses), func(x, y *v2alpha1.CiliumNetworkDriverAddress) int { return cmp.Compare(x.Name, y.Name) })
}

// use is an address that a pod can send from.
type use struct {
	addr         netip.Addr
	node, device string
	claims       []kubetypes.UID // the pod's claims, one of which has the device
	vm           string          // the UID of the pod's virtual machine, if any
}

func (u use) String() string { return fmt.Sprintf("%s of %s, claim %v", u.device, u.node, u.claims) }

func (u use) is(user v2alpha1.AddressUser) bool {
	return user.Node == u.node && user.Device == u.device && slices.Contains(u.claims, kubetypes.UID(user.Claim.UID))
}

// uses returns the addresses in use on all nodes.
func (s *sim) uses() []use {
	var uses []use
	counted := map[*vf]bool{} // a bond has several members
	add := func(node, device string, addresses []netip.Prefix, claims ...kubetypes.UID) {
		for _, a := range addresses {
			uses = append(uses, use{addr: a.Addr(), node: node, device: device, claims: claims})
		}
	}
	for _, v := range s.kernel.vfs {
		if ns := s.kernel.namespaces[v.netns]; v.hasLink() && ns != nil && v.kind != physicalNIC {
			var claims []kubetypes.UID
			for _, c := range ns.pod.claims {
				claims = append(claims, c.uid)
			}
			if link := s.kernel.interfaceOf(v); !counted[link] {
				counted[link] = true
				add(nodeName, link.name, link.addresses, claims...)
			}
		}
	}
	for _, n := range s.others {
		for _, link := range sortedRows(n.links) {
			first := len(uses)
			add(n.name, link.DeviceName, link.Config.Joined.Addresses, link.ClaimUID)
			for i := first; i < len(uses) && link.Config.VirtualMachine() != nil; i++ {
				uses[i].vm = link.Config.VirtualMachine().UID
			}
		}
	}
	return uses
}

// checkAddresses checks that only the devices of one virtual machine can use the same address, and that each user
// matches the Address object.
func (s *sim) checkAddresses() {
	first := map[netip.Addr]use{}
	for _, u := range s.uses() {
		other, taken := first[u.addr]
		if taken && (u.vm == "" || u.vm != other.vm) {
			s.fail("address %s is used by both %s and %s", u.addr, other, u)
		}
		first[u.addr] = u
		object := s.api.addresses[v2alpha1.AddressName(theNetwork.Name, u.addr)]
		switch {
		case object == nil:
			s.fail("address %s of %s has no Address object", u.addr, u)
		case !slices.ContainsFunc(object.Spec.Users(), u.is):
			s.fail("address %s of %s belongs to %s of %s, claim %s, in the API server", u.addr, u, object.Spec.Device, object.Spec.Node, object.Spec.Claim.UID)
		}
	}
}

// addressViolations describes the addresses that are still wrong after the system has been idle for a long time.
func (s *sim) addressViolations(allocated map[string]*claim) []string {
	var violations []string
	say := func(format string, args ...any) { violations = append(violations, fmt.Sprintf(format, args...)) }
	for _, a := range s.api.sortedAddresses() {
		if a.Spec.State == v2alpha1.AddressReleased {
			continue
		}
		if c := allocated[a.Spec.Device]; a.Spec.Node != nodeName || c == nil || string(c.uid) != a.Spec.Claim.UID {
			say("address %s still belongs to %s of %s, claim %s", a.Name, a.Spec.Device, a.Spec.Node, a.Spec.Claim.UID)
		}
	}
	for _, v := range s.kernel.vfs {
		c := allocated[v.name]
		if c == nil || c.network == "" || s.kernel.namespaces[v.netns] == nil {
			continue
		}
		want := 2
		if s.usesDHCP() {
			want = 1
		}
		if s.isBond(c) && s.kernel.namespaces[v.netns].own {
			continue // the pod has taken the member out of its bond
		}
		v = s.kernel.interfaceOf(v)
		if s.needsLease(c) && !s.kernel.namespaces[v.netns].own && !v.leased.valid() {
			say("%s of claim %s has no lease", v, c.name)
		}
		if len(v.addresses) != want {
			say("%s of claim %s has addresses %v", v, c.name, v.addresses)
		}
	}
	for _, n := range s.others {
		if n.agent == nil || len(n.pods)+len(n.journal)+len(n.links) > 0 {
			say("%s has %d pods, %d links in them and %d entries in its journal", n.name, len(n.pods), len(n.links), len(n.journal))
		}
	}
	return violations
}
