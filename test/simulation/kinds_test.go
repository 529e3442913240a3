// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	agentdevice "github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// For every second seed, the node also has one device of each of these kinds. The kind's name is the device's published
// name, and claims select it by that. VFs and the virtual link have the kind "".
const (
	// sharedNIC is the parent of subinterfaces, one for each share. Setup creates them, and they are deleted with their
	// namespace.
	sharedNIC = "parent"
	// physicalNIC has its own addresses and loses them whenever it moves. It must have them in its pod and afterwards.
	physicalNIC = "whole"
	// bindableNIC is a physical NIC without addresses, which most claims have on vfio-pci.
	bindableNIC = "bindable"
	// takenNIC is in an AllocateOnly pool of the same name, so a CNI plugin moves it.
	takenNIC = "taken"

	shareCount = 3
)

var ownAddresses = []netip.Prefix{netip.MustParsePrefix("10.1.2.5/31"), netip.MustParsePrefix("2001:db8:12::5/64")}

// hasKinds reports whether the node has these devices. A mutant runs only on the type of node that reveals it sooner.
func (s *sim) hasKinds() bool {
	if m := s.mutant; m != (mutant{}) {
		return m.forgetOwn || m.forgetShareID || m.endedIsFree || m.trustPlugin
	}
	return s.seed%2 == 0
}

// add adds a device of the kind. For a share, it does not create the link.
func (k *kernel) add(kind, name string) {
	v := &vf{name: name, kind: kind, id: len(k.vfs), virtual: kind == sharedNIC, checked: map[string]time.Time{}}
	v.ofNode = ownDriver
	if !v.virtual {
		v.make()
	}
	k.vfs = append(k.vfs, v)
}

// isVF reports whether the device is a VF.
func (v *vf) isVF() bool { return !v.virtual && v.kind == "" }

// hasVLAN reports whether the device is supposed to be in its claim's VLAN.
func (v *vf) hasVLAN() bool { return !v.virtual || v.kind == sharedNIC }

// offered returns the device's name in the ResourceSlices.
func (v *vf) offered() string {
	if v.kind != "" {
		return v.kind
	}
	return v.name
}

func poolOf(device string) string {
	if device == takenNIC {
		return takenNIC
	}
	return poolName
}

// chooseKind randomly makes the claim request one of these kinds, and reports whether it did. A pod has at most one
// such claim, so that it cannot request more devices than exist.
func (s *sim) chooseKind(c *claim) bool {
	if !s.hasKinds() || c != c.ofPod.claims[0] || s.chance(0.2) {
		return false
	}
	kind := sharedNIC
	if len(c.requests) == 1 {
		kind = []string{sharedNIC, physicalNIC, takenNIC, bindableNIC}[s.rng.IntN(4)]
	}
	s.askFor(c, kind)
	return true
}

func (s *sim) askFor(c *claim, kind string) {
	c.kind = kind
	if kind == sharedNIC {
		s.chooseUse(c, false)
	} else {
		c.vlan = 0
	}
	if kind == bindableNIC && s.chance(0.7) {
		s.chooseUse(c, true)
	}
}

// free returns the devices that the scheduler can allocate. A parent or a PF appears once for each remaining share.
func (a *apiServer) free() []string {
	free := slices.Clone(a.published)
	for _, c := range a.sortedClaims() {
		for _, result := range c.results() {
			free = withoutOne(free, result.Device)
		}
	}
	return free
}

func withoutOne(devices []string, device string) []string {
	if i := slices.Index(devices, device); i >= 0 {
		return slices.Concat(devices[:i], devices[i+1:])
	}
	return devices
}

// share assigns a new ID to an allocated share of the parent or the PF.
func (a *apiServer) share(result *resourceapi.DeviceRequestAllocationResult) {
	if result.Device == sharedNIC || result.Device == publishedPF {
		result.ShareID = new(kubetypes.UID(a.sim.name("share")))
	}
	if result.Device == sharedNIC {
		a.sim.kernel.add(sharedNIC, nameOf(*result))
	}
}

func nameOf(result resourceapi.DeviceRequestAllocationResult) string {
	return types.ShareName(result.Device, ptr.Deref(result.ShareID, ""))
}

// parent is the driver's view of the shared NIC.
type parent struct{ *device }

func (p parent) Merge(types.Device) types.Device { return p }

func (p parent) Info() agentdevice.Info {
	info := p.device.Info()
	info.Shares = shareCount
	info.NewShare = func(name, _ string) agentdevice.Extended {
		return &device{Name: name, Kernel: name, Virtual: true, Share: true, note: note{On: sharedNIC}}
	}
	return info
}

// note holds the device data that only the journal stores: a subinterface's parent and a physical NIC's addresses.
type note struct {
	On  string         `json:"on,omitempty"`
	Own []netip.Prefix `json:"own,omitempty"`
}

func (d *device) Encode(to agentdevice.Store) ([]byte, error) {
	if to == agentdevice.ClaimStatus {
		return d.MarshalJSON()
	}
	type fields device
	return json.Marshal(struct {
		*fields
		note
	}{(*fields)(d), d.note})
}

func (d *device) withJournalData(data []byte) (types.Device, error) {
	noted := *d
	err := json.Unmarshal(data, &noted.note)
	return &noted, err
}

// setUpShare simulates package subinterface, which sees only the host network namespace.
func (k *kernel) setUpShare(v *vf, d *device, cfg types.DeviceConfig) (types.Device, error) {
	switch {
	case d.note.On == "":
		return nil, errors.New("the parent of its link is unknown")
	case v.present && v.netns != "":
		k.sim.fail("a second link is created for %s", v)
	case v.present && v.incarnation == d.Made:
		return d, nil
	}
	v.make()
	v.vlan = cfg.VLAN()
	v.marked = true
	made := *d
	made.Made = v.incarnation
	return &made, nil
}

func (k *kernel) freeShare(v *vf) {
	if v.present && v.netns != "" {
		k.sim.fail("%s is freed and stays in its pod", v)
	}
	if v.present || !k.sim.mutant.endedIsFree {
		v.present = false
		v.marked = false
	}
}

// checkKept checks that a physical NIC keeps its own addresses in a pod.
func (s *sim) checkKept(v *vf) {
	if v.kind == physicalNIC && !slices.Equal(v.addresses, ownAddresses) {
		s.fail("%s is in a pod with the addresses %v instead of its own", v, v.addresses)
	}
}

// cniAdd is the CNI plugin's work for a new sandbox. It runs before the driver's hook.
func (k *kernel) cniAdd(sb *sandbox) error {
	c := k.sim.claimIn(sb.pod, takenNIC)
	if c == nil {
		return nil
	}
	v := k.vf(takenNIC)
	if v.netns != "" || !c.reservedFor(sb.pod) {
		return errors.New("the CNI plugin does not find the device")
	}
	v.netns = sb.netns
	v.ifName = c.ifName(0)
	v.entered = time.Now()
	return nil
}

// cniDel is the CNI plugin's work when a sandbox stops. Sometimes it leaves the NIC for the kernel to return, like a
// plugin that has lost its state.
func (k *kernel) cniDel(sb *sandbox) {
	if v := k.vf(takenNIC); v != nil && v.netns == sb.netns && k.sim.chance(0.7) {
		v.ifName = v.hostName()
		v.netns = ""
	}
}

// The functions below simulate how [executor.Host] treats a device that a CNI plugin takes.

func (w *simNode) awaitTaken(ctx context.Context, netns string, dev types.Device) (*types.Attachment, error) {
	seen, err := w.Locate(ctx, netns, dev)
	if err == nil && seen.Place != links.InPod {
		err = errors.New("no CNI plugin has brought the device into the pod")
	}
	return seen.Attachment, err
}

func (k *kernel) checkReturned(dev types.Device) error {
	if v := k.vf(dev.IfName()); v.netns != "" {
		return fmt.Errorf("the device has not returned from %s yet", v.netns)
	}
	return nil
}

// takeOver is a single step, because the driver owns the NIC throughout.
func (w *simNode) takeOver(ctx context.Context, dev types.Device) error {
	return w.ask(ctx, "take over "+dev.IfName(), nil, func() error {
		if err := w.sim.kernel.checkReturned(dev); err != nil || w.sim.mutant.trustPlugin {
			return err
		}
		return w.sim.kernel.detach(dev)
	})
}
