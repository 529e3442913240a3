// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package antispoof keeps an ordinary pod from forging VLAN tags and source addresses. Rules in the pod check every
// frame, also while the agent is down. AF_XDP sockets send past those rules, so a seccomp policy denies them.
package antispoof

import (
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"slices"
	"sync"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// The reasons of the condition SpoofingPossible.
const (
	reasonNoEgressHook = "NoEgressHook"
	reasonNotEthernet  = "NotEthernet"
	reasonOlderPod     = "OlderPod"
	reasonXDPAllowed   = "XDPAllowed"
)

// Rules changes the rules in pods. [firewall.Kernel] implements it.
type Rules interface {
	HasSources(netns, name string) (bool, error)
	InstallSources(netns, name string, sources firewall.Sources) error
	RemoveSources(netns, name string) error
}

// Pods describes the node's pods from memory.
type Pods interface {
	// MaySpoof reports whether a container of the pod could remove the rules anyway.
	MaySpoof(pod kubetypes.UID) (may, known bool)
	// LacksNetRaw reports whether the container is known to be unable to open a raw socket.
	LacksNetRaw(pod kubetypes.UID, container string) bool
}

// Filter decides what each interface may send as. Set the exported fields before the first call.
type Filter struct {
	Logger *slog.Logger
	Rules  Rules
	Pods   Pods
	// RowsOf returns the devices of a pod.
	RowsOf func(pod kubetypes.UID) []*tables.DRAAllocation
	// Changed reports that interfaces in a namespace may be [Filter.Outdated].
	Changed func(namespace string)

	mu sync.Mutex // guards xdp
	// xdp has, by pod, the names of the containers whose seccomp policy allows AF_XDP.
	xdp map[kubetypes.UID][]string
}

// plan returns from memory what the interface may send as, and its state if that succeeds. An unknown pod is not exempt.
func (f *Filter) plan(i podinterface.Interface, pod []*tables.DRAAllocation,
) (w wanted, state tables.SpoofingState, known bool) {
	row := i.Stored()
	state.Exempt, known = f.Pods.MaySpoof(row.PodUID)
	if state.Exempt = state.Exempt || row.Config.AllowsSpoofing(); !state.Exempt {
		w, state.AllowsXDP = wantedOf(i, pod), f.allowsXDP(row.PodUID)
	}
	hash := fnv.New64a()
	fmt.Fprint(hash, w, state.Exempt)
	state.Digest = hash.Sum64()
	return w, state, known
}

func hasLink(i podinterface.Interface) bool { return i.Link() != nil && !i.Config().AllocateOnly }

// Outdated reports from memory whether [Filter.Apply] has work to do. pod has all devices of the interface's pod.
func (f *Filter) Outdated(i podinterface.Interface, pod []*tables.DRAAllocation) bool {
	if !hasLink(i) {
		return false
	}
	_, state, known := f.plan(i, pod)
	before := i.Stored().Spoofing
	return known && (state.Digest != before.Digest || state.AllowsXDP != before.AllowsXDP)
}

// Apply brings the rules of an interface up to date, and returns its state. isNew is true if one of its links has just
// entered the pod. The caller must hold the lock of the interface's claim.
func (f *Filter) Apply(i podinterface.Interface, pod []*tables.DRAAllocation, isNew bool) (tables.SpoofingState, error) {
	if !hasLink(i) {
		return tables.SpoofingState{}, nil
	}
	w, state, known := f.plan(i, pod)
	before, netns := i.Stored().Spoofing, i.Link().NetNS
	var err error
	switch {
	case !isNew && !known && before.Exempt:
		return before, nil // A force-deleted pod may still run.
	case state.Exempt:
		if isNew || !before.Exempt {
			err = f.Rules.RemoveSources(netns, i.ID())
		}
	case isNew || state.Digest != before.Digest:
		err = f.install(netns, i.ID(), w, isNew || before.Exempt)
	case !hasRules(before):
		before.AllowsXDP = state.AllowsXDP
		return before, nil
	}
	if errors.Is(err, errBridged) { // The agent now sends in the name of a guest, whose MAC address the link has lost.
		state.Exempt, err = true, f.Rules.RemoveSources(netns, i.ID())
	}
	const open = "the pod can forge VLAN tags and source addresses"
	switch {
	case errors.Is(err, firewall.ErrNoEgressHook):
		state.Reason = reasonNoEgressHook
		state.Message = problem.Sprintf("%s with NET_RAW, because %v", open, err).
			Fix("use Linux 5.16 or later with CONFIG_NETFILTER_EGRESS and CONFIG_NF_TABLES_NETDEV")
	case errors.Is(err, errNotEthernet):
		state.Reason = reasonNotEthernet
		state.Message = problem.Sprintf("the pod can forge source addresses, because %v", err).
			Fix("separate tenants by partition")
	case errors.Is(err, errOlderPod) && !known:
		return tables.SpoofingState{}, nil // It may be exempt instead.
	case errors.Is(err, errOlderPod):
		state.Reason, state.Message = reasonOlderPod, problem.Sprintf("%s, because %v", open, err).Fix("recreate the pod")
	case err != nil:
		return before, fmt.Errorf("keep the pod from forging the sources of interface %s: %w", i.Name(), err)
	case state.AllowsXDP && !state.Exempt:
		state.Reason = reasonXDPAllowed
		state.Message = problem.Sprintf("%s through AF_XDP, because the container runtime has not let the agent "+
			"add to the seccomp policy of a container with NET_RAW", open).
			Fix("drop NET_RAW, or recreate the pod under a runtime that sends seccomp policies to NRI plugins")
	}
	return state, nil
}

var errOlderPod = errors.New("it started under an agent that did not check them")

// install creates rules only if asked to, and so leaves alone a running pod that has none. Such a pod may need
// allowSpoofing, which its network could not have when the pod joined it.
func (f *Filter) install(netns, name string, w wanted, create bool) error {
	sources, err := w.read(f.Logger, netns)
	if err != nil {
		return err
	}
	if !create {
		found, err := f.Rules.HasSources(netns, name)
		if err != nil || !found {
			return cmp.Or(err, errOlderPod)
		}
	}
	return f.Rules.InstallSources(netns, name, sources)
}

// hasRules is also true before the first attach.
func hasRules(state tables.SpoofingState) bool {
	return !state.Exempt && (state.Reason == "" || state.Reason == reasonXDPAllowed)
}

// isFiltered reports whether the pod has, or is about to get, an interface with rules.
func (f *Filter) isFiltered(pod kubetypes.UID) bool {
	rows := f.RowsOf(pod)
	if len(rows) == 0 {
		return false
	}
	exempt, _ := f.Pods.MaySpoof(pod)
	return !exempt && slices.ContainsFunc(podinterface.Of(rows), func(i podinterface.Interface) bool {
		row := i.Stored()
		return !row.Config.AllowsSpoofing() && !row.Config.AllocateOnly && !row.PreparedDevice.Link().IsZero() &&
			(row.Spoofing.Exempt || hasRules(row.Spoofing))
	})
}
