// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package subinterface

import (
	"cmp"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/ciliumvlan"
	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/internal/kernel/bridgeport"
	"github.com/cilium/networkdriver/internal/kernel/ciliumbpf"
	"github.com/cilium/networkdriver/internal/objects/problem"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

// This file reports the VLANs that Cilium drops: for each parent before any pod starts, and for each claim.

// roundLength is longer than the health monitor takes to examine all subinterfaces, and shorter than its debounce delay.
const roundLength = time.Second

const highestVLAN = 4094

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

// ciliumPath returns where the frames of a parent pass Cilium's programs.
func (k kernel) ciliumPath(h *rtlink.Conn, view *ciliumvlan.View, parent netlink.Link) (ciliumvlan.Path, error) {
	if !k.isForBridges() {
		return view.Parent(parent, func(vlan int) string { return vlanName(parent.Attrs().Name, vlan) }), nil
	}
	links, err := k.state.links.list(h)
	path := view.Uplinks(uplinksOf(links)[parent.Attrs().Index], func(uplink netlink.Link) (untagged []int) {
		carried, failure := bridgeport.Port{Conn: h, Index: uplink.Attrs().Index}.VLANs()
		if err = cmp.Or(err, failure); failure != nil {
			return nil
		}
		for vlan, membership := range carried {
			if membership == bridgeport.Untagged {
				untagged = append(untagged, vlan)
			}
		}
		return untagged
	})
	return path, err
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
	k.state.managers.Report(k.ciliumSource(), problems...)
}

func (k kernel) ciliumSource() string { return k.kind + "/cilium" }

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
		untagged, untaggedErr := k.ciliumPath(h, view, p.link)
		tagged, err := k.ciliumPath(h, view, p.trunk)
		if err = cmp.Or(untaggedErr, err); err != nil {
			return nil, err
		}
		if untagged.IsOpen() && tagged.IsOpen() {
			continue
		}
		found := groupVerdicts(untagged, tagged)
		if warning := view.LimitWarning(); warning != "" {
			found = append(found, v2alpha1.Problem{
				Reason: problem.ReasonTooManyVLANs, Message: warning, VLANs: []v2alpha1.VLANRange{{From: 1, To: highestVLAN}},
			})
		}
		for _, f := range found {
			f.Impact, f.Manager, f.Interface = v2alpha1.ImpactNotice, k.kind, p.name
			problems = append(problems, f)
		}
	}
	return problems, view.Err()
}

// groupVerdicts returns a problem for each reason that some VLAN has.
func groupVerdicts(untagged, tagged ciliumvlan.Path) (problems []v2alpha1.Problem) {
	for vlan, path := int32(0), untagged; vlan <= highestVLAN; vlan, path = vlan+1, tagged {
		verdict := path.Judge(int(vlan))
		if verdict.Reason == "" {
			continue
		}
		i := slices.IndexFunc(problems, func(p v2alpha1.Problem) bool { return p.Reason == verdict.Reason })
		if i < 0 {
			i, problems = len(problems), append(problems,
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
	}
	var found map[lower][]types.Fault
	var began time.Time
	return func(prepared types.Prepared) ([]types.Fault, error) {
		l, ok := device.From(prepared.Device).(*link)
		if !ok || l.placement == nil || l.kernel.state.cilium == nil {
			return nil, nil
		}
		if time.Since(began) > roundLength {
			found, began = map[lower][]types.Fault{}, time.Now()
		}
		key := lower{l.of, l.placement.Parent, prepared.Config.VLAN()}
		if faults, isKnown := found[key]; isKnown {
			return faults, nil
		}
		faults, err := l.ciliumFaults(key.vlan)
		if err == nil {
			found[key] = faults
		}
		return faults, err
	}
}

func (l *link) ciliumFaults(vlan int) ([]types.Fault, error) {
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
	path, err := l.kernel.ciliumPath(h, view, parent)
	verdict := path.Judge(vlan)
	if err = cmp.Or(err, view.Err()); err != nil || verdict.Reason == "" {
		return nil, err
	}
	fault := types.Fault{Cause: types.CauseVLANFiltered, Of: types.OfPF, Message: verdict.Message(vlan)}
	if verdict.Reason == problem.ReasonVLANMaybeFiltered {
		fault.Cause = types.CauseVLANMaybeFiltered
	}
	return []types.Fault{fault}, nil
}
