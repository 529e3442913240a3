// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/bridgeport"
	"github.com/cilium/networkdriver/pkg/kernel/ciliumbpf"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface/ciliumvlan"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// This file reports the VLANs that Cilium drops: for each parent before any pod starts, and for each claim.

// roundLength is longer than the health monitor takes to examine all subinterfaces, and shorter than its debounce delay.
const roundLength = time.Second

// liveHost implements [ciliumvlan.Kernel].
type liveHost struct{ *rtlink.Conn }

func (h liveHost) HasProgram(index int) (bool, error) {
	program, err := ciliumbpf.ProgramOn(h.Conn, index)
	return program != "", err
}

// scannedHost is a [liveHost] for the periodic checks.
type scannedHost struct {
	liveHost
	links *hostLinks
}

func (h scannedHost) List() ([]netlink.Link, error) { return h.links.list(h.Conn) }

func (k kernel) ciliumView(h *rtlink.Conn) *ciliumvlan.View {
	return k.state.cilium.View(scannedHost{liveHost{h}, &k.state.links})
}

// vlanJudge returns what Cilium does to a VLAN of one parent. It is nil if the frames pass no program of Cilium's.
// Of several VLANs, such as those of a trunk, one must pass.
type vlanJudge func(vlans ...int) ciliumvlan.Verdict

func (judge vlanJudge) of(vlans ...int) ciliumvlan.Verdict {
	if judge == nil {
		return ciliumvlan.Verdict{}
	}
	return judge(vlans...)
}

func (k kernel) ciliumJudge(h *rtlink.Conn, view *ciliumvlan.View, parent netlink.Link) (vlanJudge, error) {
	if bridge, ok := parent.(*netlink.Bridge); ok && k.isForBridges() {
		return k.judgeUplinks(h, view, bridge)
	}
	path := view.Through(parent, func(vlan int) string { return vlanName(parent.Attrs().Name, vlan) })
	if path.IsOpen() {
		return nil, nil
	}
	return func(vlans ...int) ciliumvlan.Verdict { return path.Judge(vlans[0]) }, nil // Only a bridge has trunks.
}

// judgeUplinks passes a VLAN if one uplink that carries it does. A port's frames pass no program on the bridge itself.
func (k kernel) judgeUplinks(h *rtlink.Conn, view *ciliumvlan.View, bridge *netlink.Bridge) (vlanJudge, error) {
	links, err := k.state.links.list(h)
	uplinks := slices.DeleteFunc(uplinksOf(links)[bridge.Index], func(l netlink.Link) bool {
		_, isDown := stateFault("", l.Attrs())
		return isDown
	})
	if err != nil || !slices.ContainsFunc(uplinks, func(l netlink.Link) bool { return !view.Through(l, nil).IsOpen() }) {
		return nil, err
	}
	paths := make([]ciliumvlan.Path, len(uplinks))
	carried := make([]*bridgeport.VLANs, len(uplinks))
	for i, uplink := range uplinks {
		paths[i] = view.Through(uplink, nil)
		carried[i], err = carriedBy(bridgeport.Port{Conn: h, Index: uplink.Attrs().Index}, bridge)
		if err != nil {
			return nil, err
		}
	}
	return func(vlans ...int) (first ciliumvlan.Verdict) {
		for i, path := range paths {
			for _, vlan := range vlans {
				tag, isCarried := tagOn(carried[i], vlan, bridge)
				if !isCarried {
					continue
				}
				verdict := path.Judge(tag)
				if verdict.Reason == "" {
					return verdict
				}
				if first == (ciliumvlan.Verdict{}) {
					first = verdict
				}
			}
		}
		return first
	}, nil
}

// carriedBy returns the VLANs that an uplink forwards, or nil if it forwards every frame unchanged.
func carriedBy(uplink bridgeport.Port, bridge *netlink.Bridge) (*bridgeport.VLANs, error) {
	switch _, state, err := uplink.Flags(); {
	case err != nil:
		return nil, err
	case state.IsCutOff():
		return &bridgeport.VLANs{}, nil
	case !filtersVLANs(bridge):
		return nil, nil
	}
	return uplink.VLANs()
}

// tagOn returns the tag that a port's frames have on an uplink. carried is the result of [carriedBy].
func tagOn(carried *bridgeport.VLANs, vlan int, bridge *netlink.Bridge) (tag int, isCarried bool) {
	if carried == nil {
		return vlan, true
	}
	vlan = cmp.Or(vlan, int(ptr.Deref(bridge.VlanDefaultPVID, 0)))
	if carried[vlan] == bridgeport.Tagged {
		return vlan, true
	}
	return 0, carried[vlan] != 0
}

// scannedParent is a parent that a scan publishes. trunk gets its VLAN interfaces.
type scannedParent struct {
	name        string
	link, trunk netlink.Link
}

// reportCilium puts the verdicts on the parents into the node's status. After an error, it keeps the last ones.
func (k kernel) reportCilium(parents []scannedParent) {
	problems, err := k.ciliumProblems(parents)
	if err != nil {
		k.log.Warn("Cannot find out which VLANs Cilium drops, retrying", "error", err)
		return
	}
	k.state.managers.Report(k.kind+"/cilium", problems...)
}

func (k kernel) ciliumProblems(parents []scannedParent) (problems []v2alpha1.Problem, _ error) {
	if k.state.cilium == nil || len(parents) == 0 {
		return nil, nil
	}
	h, err := k.open()
	if err != nil {
		return nil, err
	}
	defer h.Close()
	view := k.ciliumView(h)
	for _, p := range parents {
		untagged, err := k.ciliumJudge(h, view, p.link)
		if err != nil {
			return nil, err
		}
		tagged, err := k.ciliumJudge(h, view, p.trunk)
		if err != nil {
			return nil, err
		}
		if untagged == nil && tagged == nil {
			continue
		}
		found := groupVerdicts(untagged, tagged)
		if warning := view.TooManyWarning(); warning != "" {
			found = append(found, v2alpha1.Problem{
				Reason: problem.ReasonTooManyVLANs, Message: warning, VLANs: []v2alpha1.VLANRange{{From: 1, To: types.MaxVLAN}},
			})
		}
		for _, f := range found {
			f.Impact = v2alpha1.ImpactNotice
			f.Manager = k.kind
			f.Interface = p.name
			problems = append(problems, f)
		}
	}
	return problems, view.Err()
}

// groupVerdicts returns a problem for each reason that some VLAN has.
func groupVerdicts(untagged, tagged vlanJudge) (problems []v2alpha1.Problem) {
	for vlan := int32(0); vlan <= types.MaxVLAN; vlan++ {
		judge := tagged
		if vlan == 0 {
			judge = untagged
		}
		verdict := judge.of(int(vlan))
		if verdict.Reason == "" {
			continue
		}
		i := slices.IndexFunc(problems, func(p v2alpha1.Problem) bool { return p.Reason == verdict.Reason })
		if i < 0 {
			i = len(problems)
			problems = append(problems,
				v2alpha1.Problem{Reason: verdict.Reason, Message: verdict.Message(0)})
		}
		if ranges := problems[i].VLANs; len(ranges) > 0 && ranges[len(ranges)-1].To == vlan-1 {
			ranges[len(ranges)-1].To = vlan
		} else {
			problems[i].VLANs = append(ranges, v2alpha1.VLANRange{From: vlan, To: vlan})
		}
	}
	return problems
}

// CiliumVLANFilter returns a function that finds the health condition of a subinterface whose VLAN Cilium drops. The
// function asks the kernel once in a round for each parent and VLAN, and is not safe for concurrent use.
func CiliumVLANFilter() func(types.Prepared) ([]types.Fault, error) {
	type lower struct {
		// device is the parent's. It decides whether the VLAN may be on the NIC below the parent.
		device, parent string
		vlan           int
		trunk          string
	}
	var found map[lower][]types.Fault
	var began time.Time
	return func(prepared types.Prepared) ([]types.Fault, error) {
		l, ok := prepared.Device.(*link)
		if !ok || l.placement == nil || l.kernel.state.cilium == nil {
			return nil, nil
		}
		if time.Since(began) > roundLength {
			found = map[lower][]types.Fault{}
			began = time.Now()
		}
		key := lower{l.parentDevice, l.placement.Parent, prepared.Config.VLAN(), ""}
		settings := port{l, prepared.Config}.settings()
		if len(settings.Trunk) > 0 {
			key.trunk = fmt.Sprint(settings.Trunk, settings.TaggedOnly)
		}
		if faults, isKnown := found[key]; isKnown {
			return faults, nil
		}
		faults, err := l.ciliumFaults(key.vlan, settings)
		if err == nil {
			found[key] = faults
		}
		return faults, err
	}
}

// taggedVLANs returns the VLANs in which a bridge port without a VLAN of its own sends tagged frames.
func taggedVLANs(settings types.BridgePort, bridge *netlink.Bridge) (vlans []int) {
	for _, r := range settings.Trunk {
		for id := r.First; id <= r.Last; id++ {
			if settings.TaggedOnly || id != int(ptr.Deref(bridge.VlanDefaultPVID, 0)) {
				vlans = append(vlans, id)
			}
		}
	}
	return vlans
}

// ciliumFaults judges a bridge port without a VLAN by its trunk.
func (l *link) ciliumFaults(vlan int, settings types.BridgePort) ([]types.Fault, error) {
	h, err := l.kernel.open()
	if err != nil {
		return nil, err
	}
	defer h.Close()
	parent, err := l.findParent(h)
	if parent != nil && vlan != 0 {
		parent, err = l.trunkOf(h, parent)
	}
	if parent == nil {
		return nil, err
	}
	view := l.kernel.ciliumView(h)
	judge, err := l.kernel.ciliumJudge(h, view, parent)
	if err != nil {
		return nil, err
	}
	vlans := []int{vlan}
	if bridge, ok := parent.(*netlink.Bridge); ok && vlan == 0 && judge != nil {
		if tagged := taggedVLANs(settings, bridge); len(tagged) > 0 {
			vlans = tagged
		}
	}
	verdict := judge.of(vlans...)
	if err := view.Err(); err != nil || verdict.Reason == "" {
		return nil, err
	}
	fault := types.Fault{Cause: types.CauseVLANFiltered, Of: types.OfPF, Message: verdict.Message(vlan)}
	if verdict.Reason == problem.ReasonVLANMaybeFiltered {
		fault.Cause = types.CauseVLANMaybeFiltered
	}
	return []types.Fault{fault}, nil
}
