// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package antispoof keeps an ordinary pod from forging VLAN tags and source addresses. Rules in the pod check every
// frame, also while the agent is down. AF_XDP sockets send past those rules, so a pod with rules cannot bind one.
package antispoof

import (
	"errors"
	"fmt"
	"hash/fnv"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
)

// Rules changes the rules in pods. [firewall.Kernel] implements it.
type Rules interface {
	HasSources(netns, name string) (bool, error)
	InstallSources(netns, name string, sources firewall.Sources) (isFormer bool, _ error)
	RemoveSources(netns, name string) error
}

// Pods describes the node's pods from memory.
type Pods interface {
	// MaySpoof says which container of the pod could remove the rules anyway, and why. The cause is empty if none can.
	MaySpoof(pod kubetypes.UID) (cause string, known bool)
	// MayHaveNetRaw is false if no container of the pod can open a raw socket.
	MayHaveNetRaw(pod kubetypes.UID) bool
}

// Links reads the interfaces in pods.
type Links interface {
	// ReadSources completes the sources from the pod's kernel, in which an ordinary pod can change nothing. If the
	// interface may send from the addresses of others, it also keeps the kernel from using those in its ARP requests.
	ReadSources(netns string, w Wanted) (firewall.Sources, error)
}

// Filter decides what each interface may send as. In its methods, pod has all devices of the interface's pod.
type Filter struct {
	Links Links
	Rules Rules
	XDP   XDP
	Pods  Pods
}

// plan is what memory says about an interface. It has an exemption, or wants rules, or has no link to check.
type plan struct {
	exemption gap
	wanted    *Wanted
	// known is false if the agent has not read the pod.
	known bool
}

func (f *Filter) plan(i podinterface.Interface, pod []*tables.DRAAllocation) (p plan) {
	if i.Config().AllocateOnly { // A CNI plugin is in charge of the device.
		return p
	}
	p.exemption, p.known = f.exemption(i.Stored())
	if p.exemption == (gap{}) && i.Link() != nil {
		p.wanted = new(wantedOf(i, pod))
	}
	return p
}

// expected returns the state of an interface that is as planned, and has the gaps that only its kernel shows. The digest
// covers what memory says, because an ordinary pod cannot change the rest.
func (f *Filter) expected(row *tables.DRAAllocation, p plan, found ...gap) tables.SpoofingState {
	state := withoutRules(p.exemption)
	hash := fnv.New64a()
	if p.wanted != nil {
		gaps := f.gapsBesideRules(row, *p.wanted)
		state = stateOf(append(found, gaps...)...)
		fmt.Fprint(hash, *p.wanted, f.XDP.Denies(row.PodUID), gaps)
	}
	fmt.Fprint(hash, p.exemption)
	state.Digest = hash.Sum64()
	return state
}

// update brings the rules of an interface up to date, and returns its state. isNew is true if one of its links has just
// entered the pod. The caller must hold the lock of the interface's claim.
func (f *Filter) update(i podinterface.Interface, pod []*tables.DRAAllocation, isNew bool,
) (tables.SpoofingState, error) {
	row := i.Stored()
	p := f.plan(i, pod)
	before := row.Spoofing
	mayStillRun := !p.known && before.Exempt // A force-deleted pod keeps its exemption.
	if !isNew && (mayStillRun || f.expected(row, p).Digest == before.Digest) {
		return before, nil
	}
	found, err := f.setRules(i, p, isNew)
	missing := obstacle(err)
	switch {
	case err != nil && missing == (gap{}):
		return before, fmt.Errorf("keep the pod from forging the sources of interface %s: %w", i.Name(), err)
	case errors.Is(err, errOlderPod) && !p.known:
		return tables.SpoofingState{}, nil // It may be exempt instead.
	case err != nil || p.exemption != (gap{}):
		f.allowXDP(i, pod)
	case p.wanted != nil:
		f.XDP.Deny(row.PodUID, i.Link().NetNS)
	}
	state := f.expected(row, p, found...)
	if err != nil {
		digest := state.Digest
		state = withoutRules(missing)
		state.Digest = digest
	}
	return state, nil
}

// resume is for an interface that the agent finds in a running pod after a start. It refuses AF_XDP at once if the pod
// has rules. It leaves their update to [Filter.update], because the rows do not have all addresses yet.
func (f *Filter) resume(i podinterface.Interface, pod []*tables.DRAAllocation) tables.SpoofingState {
	row := i.Stored()
	p := f.plan(i, pod)
	if p.wanted != nil {
		if found, _ := f.Rules.HasSources(i.Link().NetNS, i.ID()); !found { // The update reports the same error.
			return tables.SpoofingState{}
		}
		f.XDP.Deny(row.PodUID, i.Link().NetNS)
	}
	// The claim keeps its condition. Without a digest, the interface is outdated.
	state := f.expected(row, p)
	state.Digest = 0
	return state
}

// setRules gives the interface the rules of the plan, or none. It returns the gaps that it finds in those rules.
func (f *Filter) setRules(i podinterface.Interface, p plan, isNew bool) ([]gap, error) {
	if i.Link() == nil || i.Config().AllocateOnly {
		return nil, nil
	}
	netns := i.Link().NetNS
	if p.wanted == nil {
		return nil, f.Rules.RemoveSources(netns, i.ID())
	}
	found, err := f.install(netns, i.ID(), *p.wanted, isNew || i.Stored().Spoofing.Exempt)
	if errors.Is(err, errBridged) { // The agent now sends in the name of a guest, whose MAC address the link has lost.
		if removeErr := f.Rules.RemoveSources(netns, i.ID()); removeErr != nil {
			return nil, removeErr
		}
		return nil, err
	}
	return found, err
}

// install creates rules only if asked to, and so leaves alone a running pod that has none. Such a pod may need
// allowSpoofing, which its network could not have when the pod joined it.
func (f *Filter) install(netns, name string, w Wanted, create bool) ([]gap, error) {
	sources, err := f.Links.ReadSources(netns, w)
	if err != nil {
		return nil, err
	}
	if !create {
		found, err := f.Rules.HasSources(netns, name)
		if err != nil {
			return nil, err
		}
		if !found {
			return nil, errOlderPod
		}
	}
	isFormer, err := f.Rules.InstallSources(netns, name, sources)
	return gapsInRules(sources, isFormer), err
}
