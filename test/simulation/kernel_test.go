// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	agentdevice "github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// limbo is the location of a VF's link between the deletion of its namespace and its return to the host.
const limbo = "limbo"

// kernel has the VFs of one PF, a virtual link, and network namespaces.
type kernel struct {
	sim        *sim
	vfs        []*vf
	namespaces map[string]*namespace
	// reports counts the probes of interfaces that are in use.
	reports int
	// moveTime is how long the card needs to move one link, and busyUntil is when the latest move ends.
	moveTime  time.Duration
	busyUntil time.Time
}

// vf is a simulated device. For a VF, it holds the link and the PF's settings. A virtual link exists only once it is
// created, has no VLAN, and is deleted with its namespace. The type also serves the kinds in kinds_test.go.
type vf struct {
	name    string
	id      int
	virtual bool
	kind    string
	// marked is true while the parent's VLAN link is kept for a share, even after the share's own link is deleted.
	marked bool
	// own holds the addresses that a physical NIC has on the host.
	own []netip.Prefix
	// present is false while the PF has no VFs.
	present     bool
	incarnation int
	vlan        int
	drivers
	// idle is true while the VF is down and has left its VLAN. It must not enter a pod before its next setup.
	idle bool
	// links counts the links that the device has had.
	links int

	// netns is where the link is, "" for the host.
	netns  string
	ifName string
	mac    string
	// bond is the bond that the link has joined since it last entered a pod.
	bond string
	// unplugged is true if the VF passes no traffic although it has a carrier. active is a bond's active member.
	unplugged bool
	active    *vf
	// addresses are the addresses that the link got when it last entered a pod. Outside a pod it has none.
	addresses []netip.Prefix
	leased    leased

	// upset is the time of the last outside change, retagged that of the last outside change to only the VLAN, and
	// entered the time when the link last entered a pod.
	upset, retagged, entered time.Time
	// probed is true if its addresses were probed since it last entered a pod.
	probed bool
	// foundFree has the addresses that it has probed without an answer in a temporary namespace, or in an earlier attach.
	foundFree []netip.Prefix
	// checked is when each component of the driver last checked the device.
	checked map[string]time.Time
}

// namespace is an existing network namespace.
type namespace struct {
	path string
	pod  *pod
	// own is true for a namespace that the pod created itself.
	own bool
	// bonds has the bonds by name. See [kernel.interfaceOf].
	bonds map[string]*vf
}

func newKernel(s *sim, vfs int) *kernel {
	k := &kernel{sim: s, namespaces: map[string]*namespace{}}
	for i := range vfs + 1 {
		v := &vf{name: fmt.Sprintf("0000-03-10-%d", i), id: i, virtual: i == vfs, checked: map[string]time.Time{}}
		v.ofNode = ownDriver
		if i == userspaceVF {
			v.ofNode = v2alpha1.DriverVFIO
		}
		k.vfs = append(k.vfs, v)
		if v.virtual {
			v.name = "dummy0"
		} else {
			v.make()
		}
	}
	for _, v := range k.vfs[:vfs] {
		k.group(v)
	}
	if s.hasKinds() {
		k.add(physicalNIC, physicalNIC)
		k.add(takenNIC, takenNIC)
		k.add(bindableNIC, bindableNIC)
		k.group(k.vf(bindableNIC))
	}
	return k
}

func (v *vf) hostName() string {
	if v.virtual {
		return v.name
	}
	return fmt.Sprintf("ens1f0v%d", v.id)
}

// make resets the state to that of a new VF.
func (v *vf) make() {
	v.incarnation++
	v.links++
	v.present = true
	v.idle = false
	v.ifName = v.hostName()
	v.vlan = 0
	v.netns = ""
	v.drivers.make()
	v.mac = v.permanentMAC()
	v.marked = false
	if v.kind == physicalNIC {
		v.own = ownAddresses
	}
}

func (v *vf) permanentMAC() string { return fmt.Sprintf("02:00:00:00:%02x:%02x", v.incarnation, v.id) }

func (v *vf) hasLink() bool { return v.present && v.driver == ownDriver }

// restored reports whether the VF is in the state that it had before any claim used it.
func (v *vf) restored() bool {
	if v.virtual {
		return !v.present && !v.marked
	}
	if v.kind == physicalNIC && !slices.Equal(v.own, ownAddresses) {
		return false
	}
	return v.present && v.drivers.home() && v.netns == "" && v.ifName == v.hostName() && v.vlan == 0 && v.mac == v.permanentMAC()
}

func (v *vf) String() string {
	return fmt.Sprintf("%s (VLAN %d, interface %s in %q, made %d times, present %v, %s, %s)", v.name, v.vlan, v.ifName, v.netns,
		v.incarnation, v.present, v.describe(), v.mac)
}

// attachment describes the link in its current namespace.
func (v *vf) attachment() *types.Attachment {
	a := &types.Attachment{NetNS: v.netns, IfName: v.ifName, IfIndex: 10 + v.id, MAC: v.mac}
	for _, address := range v.addresses {
		a.IPs = append(a.IPs, address.String())
	}
	return a
}

// in returns the VFs whose links are in the namespace.
func (k *kernel) in(netns string) (there []*vf) {
	for _, v := range k.vfs {
		if v.hasLink() && v.netns == netns {
			there = append(there, v)
		}
	}
	return there
}

func (k *kernel) vf(name string) *vf {
	for _, v := range k.vfs {
		if v.name == name {
			return v
		}
	}
	return nil
}

// nameIn returns the wanted name, or a temporary name if another link in the namespace has it.
func (k *kernel) nameIn(netns, want string, of *vf) string {
	for _, v := range k.vfs {
		if v != of && v.hasLink() && v.netns == netns && v.ifName == want {
			return fmt.Sprintf("dev%d", of.id)
		}
	}
	return want
}

// end deletes a namespace. Its links return to the host network namespace later and keep their current names.
func (k *kernel) end(path string) {
	if k.namespaces[path] == nil && path != temporary {
		return
	}
	delete(k.namespaces, path)
	for _, v := range k.vfs {
		if v.hasLink() && v.netns == path {
			k.loseNamespace(v)
		}
	}
}

func (k *kernel) loseNamespace(v *vf) {
	if v.virtual {
		v.present = false
		return
	}
	incarnation := v.incarnation
	v.netns = limbo
	k.sim.after("the kernel brings "+v.name+" home", span{time.Millisecond, 300 * time.Millisecond}, func() {
		if v.incarnation == incarnation && v.netns == limbo {
			v.ifName = k.nameIn("", v.ifName, v)
			v.netns = ""
		}
	})
}

// The functions below are the immediate effects of the simNode methods with the same names.

// hostIndex returns an index that differs for each link that a VF has had.
func (k *kernel) hostIndex(dev types.Device) int {
	if v := k.vf(dev.IfName()); v.hasLink() && v.netns == "" {
		return v.links
	}
	return 0
}

func (k *kernel) attach(actor, netns string, dev types.Device, link int, config types.DeviceConfig) (*types.Attachment, error) {
	name := config.LinkName()
	ns := k.namespaces[netns]
	if ns == nil && (netns != temporary || config.Bond != nil) {
		return nil, fmt.Errorf("network namespace %s is gone", netns)
	}
	v := k.vf(dev.IfName())
	if !v.hasLink() || v.netns != "" && v.netns != netns {
		return nil, links.ErrLinkGone
	}
	if v.netns == "" && !v.virtual && v.links != link {
		return nil, links.ErrLinkReplaced
	}
	if name == "" || config.Bond != nil && v.netns == netns {
		name = v.ifName
	}
	if netns != temporary && k.nameIn(netns, name, v) != name {
		return nil, &links.NameTakenError{Name: name}
	}
	entered := v.netns != netns
	v.netns = netns
	v.ifName = name
	v.addresses = nil
	if config.Joined != nil && config.Bond == nil {
		v.addresses = config.Joined.Addresses
	}
	if config.KeepAddresses {
		v.addresses = dev.(*device).note.Own
	}
	if entered {
		v.own = nil
		v.probed = false
		v.bond = ""
		v.leased = leased{}
		v.entered = time.Now()
	}
	if entered && netns == temporary {
		v.foundFree = nil
	}
	if entered && ns != nil {
		if v.idle {
			k.sim.fail("%s has entered a pod after it left its VLAN", v)
		}
		k.sim.checkEntered(v, ns, actor)
	}
	return v.attachment(), nil
}

func (k *kernel) detach(dev types.Device) error {
	v := k.vf(dev.IfName())
	d := dev.(*device)
	if !v.hasLink() {
		return nil
	}
	if v.kind == takenNIC && k.namespaces[v.netns] != nil {
		k.sim.fail("%s is taken from its CNI plugin", v)
	}
	if d.Virtual {
		v.ifName = v.hostName()
		v.netns = ""
		return nil
	}
	want := d.HostState()
	if want.Name == "" {
		want.Name = d.Kernel
	}
	v.ifName = k.nameIn("", want.Name, v)
	v.netns = ""
	if want.MAC != "" && d.Original.Incarnation == v.incarnation {
		v.mac = want.MAC // a recreated VF keeps its own MAC address
	}
	return nil
}

func (k *kernel) where(netns string, dev types.Device) links.Location {
	v := k.vf(dev.IfName())
	switch {
	case !v.hasLink():
		return links.Location{Why: "the device has no driver"}
	case v.netns != "" && v.netns == netns:
		return links.Location{Place: links.InPod, Attachment: k.describe(v), NoMaster: v.bond == ""}
	case v.netns == "":
		return links.Location{Place: links.OnHost}
	default:
		return links.Location{Place: links.Elsewhere}
	}
}

func (k *kernel) checkNetNS(netns string) error {
	if k.namespaces[netns] == nil {
		return fmt.Errorf("network namespace %s of the pod is gone", netns)
	}
	return nil
}

func (k *kernel) remember(dev types.Device, cfg types.DeviceConfig) (*device, error) {
	d := dev.(*device)
	if d.Original != nil || d.Virtual {
		return d, nil
	}
	v := k.vf(d.Name)
	if !v.present || v.driver == "" {
		return nil, errors.New("no driver is bound to it")
	}
	if v.netns != "" {
		return nil, errors.New("its interface is not in the host's network namespace although the driver is bound")
	}
	if cfg.Driver != "" {
		if err := v.rebindable(cfg.Driver); err != nil {
			return nil, err
		}
	}
	found := *d
	found.Driver = v.driver
	found.Group = v.iommuGroup
	found.note.Own = v.own
	found.Original = &original{MAC: v.mac, VLAN: v.vlan, Incarnation: v.incarnation, Rebound: cfg.Driver != "" && cfg.Driver != v.driver}
	if v.hasLink() {
		found.Kernel = v.ifName
		found.MAC = v.mac
		found.Original.Name = v.ifName
	}
	return &found, nil
}

func (k *kernel) setup(actor string, dev types.Device, cfg types.DeviceConfig) (types.Device, error) {
	d, err := k.remember(dev, cfg)
	if err != nil {
		return nil, err
	}
	v := k.vf(d.Name)
	if d.Share {
		return k.setUpShare(v, d, cfg)
	}
	if cfg.AllocateOnly {
		return d, k.checkReturned(d)
	}
	if d.Virtual {
		if v.present && v.incarnation == d.Made {
			return d, nil
		}
		v.make()
		made := *d
		made.Made = v.incarnation
		return &made, nil
	}
	if !v.present || v.driver == "" && !d.Original.Rebound {
		return nil, errors.New("no driver is bound to it")
	}
	if d.Original.Incarnation != v.incarnation {
		recreated := *d
		o := *d.Original
		o.Incarnation = v.incarnation
		o.MAC = v.mac
		recreated.Original = &o
		recreated.MAC = v.mac
		if !k.sim.mutant.oldGroup {
			recreated.Group = v.iommuGroup
		}
		d = &recreated
	}
	if d.Original.Rebound && v.isVF() {
		v.lentMAC = d.Original.MAC
	}
	v.vlan = cfg.VLAN()
	v.idle = false
	v.checked[actor] = time.Now()
	return d, nil
}

func (k *kernel) free(dev types.Device) error {
	d := dev.(*device)
	v := k.vf(d.Name)
	switch {
	case d.Share:
		k.freeShare(v)
	case d.Virtual:
		v.present = false
	case d.note.Own != nil && v.netns == "":
		v.own = d.note.Own
	}
	if d.Original != nil && v.present {
		v.vlan = d.Original.VLAN
		v.idle = false
	}
	return nil
}

func (k *kernel) check(actor string, row *tables.DRAAllocation) error {
	d := row.PreparedDevice.(*device)
	v := k.vf(d.Name)
	v.checked[actor] = time.Now()
	switch {
	case !v.isVF() && row.Config.Driver == "":
		return nil // no drift check exists for this kind
	case !v.present:
		return errors.New("the device is gone")
	case v.vlan != row.Config.VLAN():
		return types.WrongVLANError{Reason: fmt.Sprintf("the PF has it in VLAN %d instead of %d", v.vlan, row.Config.VLAN())}
	case d.Original.Incarnation != v.incarnation:
		return errors.New("the VF was recreated")
	case row.Config.Driver != "" && v.driver != row.Config.Driver:
		return fmt.Errorf("the driver %q is bound to it instead of %s", v.driver, row.Config.Driver)
	case v.idle:
		return agentdevice.IdleDrift{Cause: types.WrongVLANError{Reason: "it has left its VLAN"}}
	}
	return nil
}

// snapshot returns the VFs as discovery sees them.
func (k *kernel) snapshot(prepared, away func(string) bool) types.Snapshot {
	var s types.Snapshot
	for _, v := range k.vfs {
		if v.virtual {
			continue
		}
		d := &device{Name: v.name, VF: v.id, PFName: k.sim.pfOf(v), Driver: v.driver, Group: v.iommuGroup}
		switch {
		case !v.present:
			continue
		case away(v.name):
			d.Driver = v.ofNode // it is published with its original driver
		case v.driver == v2alpha1.DriverVFIO:
		case v.driver == "":
			s.Skipped = append(s.Skipped, types.Skipped{Device: v.name, Reason: "no driver"})
			continue
		case v.netns == "":
			d.Kernel = v.ifName
			d.MAC = v.mac
		case !prepared(v.name):
			s.Skipped = append(s.Skipped, types.Skipped{Device: v.name, Reason: "its interface is missing"})
			continue
		}
		s.Devices = append(s.Devices, d)
	}
	return s
}

// podOf returns the pod that owns a namespace.
func (k *kernel) podOf(netns string) (uid kubetypes.UID) {
	if ns := k.namespaces[netns]; ns != nil {
		return ns.pod.uid
	}
	return ""
}
