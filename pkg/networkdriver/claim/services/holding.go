// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"time"

	"github.com/cilium/statedb"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/networks/serviceaddress"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// inspectionInterval is how often the agent looks whether a pod still has the addresses. The kernel drops IPv6
// addresses when a link goes down.
const inspectionInterval = 10 * time.Second

// holding is what a follower keeps about the interface whose row has the record of its addresses.
type holding struct {
	namespace string
	pod       kubetypes.UID
	id        string
	// isConfirmed is false until the agent has added the addresses, or the kernel shows all of them. A record of the
	// agent's previous run can be outdated, or be forged in a claim's status.
	isConfirmed bool

	// announcedFor is the link as it was at the last announcement, and repeats has the times of the next ones.
	announcedFor linkIdentity
	repeats      []time.Time
	// hadPendingRules is true if outdated rules may have dropped that announcement.
	hadPendingRules bool
	// isIncomplete is true if the last inspection has missed an address.
	isIncomplete   bool
	nextInspection time.Time
}

// linkIdentity changes if the neighbors must learn the addresses again.
type linkIdentity struct {
	sandbox, mac string
	index        int
}

func identityOf(a *types.Attachment) linkIdentity { return linkIdentity{a.SandboxID, a.MAC, a.IfIndex} }

func (h holding) exists() bool { return h.pod != "" }

func holdingOf(i podinterface.Interface) holding {
	return holding{namespace: i.Stored().ClaimNamespace, pod: i.Stored().PodUID, id: i.ID()}
}

// findHolding looks through all rows for a record of the addresses.
func (f *follower) findHolding() {
	f.holding = holding{}
	for _, i := range podinterface.Of(statedb.Collect(f.Allocations.All(f.DB.ReadTxn()))) {
		if _, found := i.Stored().ServiceAddresses.Find(f.name); found {
			f.holding = holdingOf(i)
		}
	}
}

// held returns the interface of the holding, and its record. found is false if the device was released.
func (f *follower) held() (_ podinterface.Interface, _ types.ServiceAddress, found bool) {
	if f.holding.exists() {
		for _, i := range f.interfacesOf(f.holding.pod) {
			if record, has := i.Stored().ServiceAddresses.Find(f.name); has && i.ID() == f.holding.id {
				return i, record, true
			}
		}
	}
	return podinterface.Interface{}, types.ServiceAddress{}, false
}

func (f *follower) describeHolding() serviceaddress.Holding {
	i, record, found := f.held()
	if !found {
		f.holding = holding{}
		return serviceaddress.Holding{}
	}
	described := serviceaddress.Holding{Term: record.Term, Link: linkOf(i)}
	described.Pod.UID = string(f.holding.pod)
	for _, own := range ownAddresses(i) {
		if len(record.Addresses) > 0 && own.Contains(record.Addresses[0].Addr()) {
			described.Pod.Address = own.Addr().String()
		}
	}
	if described.Link != serviceaddress.LinkPresent {
		return described
	}
	if !f.holding.isConfirmed {
		count, err := f.Links.CountAddresses(i.Link(), record.Addresses)
		if err == nil && count < len(record.Addresses) {
			described.Link = serviceaddress.LinkAbsent
			return described
		}
		f.holding.isConfirmed = err == nil
	}
	haveRulesSettled := f.holding.hadPendingRules && len(i.Stored().PendingRules) == 0
	described.IsDisturbed = f.holding.isIncomplete || haveRulesSettled || f.holding.announcedFor != identityOf(i.Link())
	return described
}

// announce informs the neighbors now, and twice more, because a frame can be lost.
func (f *follower) announce(i podinterface.Interface, record types.ServiceAddress) {
	now := time.Now()
	f.holding.announcedFor = identityOf(i.Link())
	f.holding.hadPendingRules = len(i.Stored().PendingRules) > 0
	f.holding.repeats = []time.Time{now.Add(time.Second), now.Add(3 * time.Second)}
	f.holding.isIncomplete = false
	f.holding.nextInspection = now.Add(inspectionInterval)
	f.announceOnce(i, record)
}

func (f *follower) announceOnce(i podinterface.Interface, record types.ServiceAddress) {
	if err := f.Links.AnnounceOnce(i.Link(), record.Addresses); err != nil { // A standby notices a link that stays mute.
		f.Logger.Debug("Cannot announce a Service's address", "addressObject", f.name, "error", err)
	}
}

// maintainHolding does the announcement and the inspection that are due. It returns the time of the next, or zero.
func (f *follower) maintainHolding() time.Time {
	i, record, found := f.held()
	h := &f.holding
	if !found || linkOf(i) != serviceaddress.LinkPresent {
		return time.Time{}
	}
	now := time.Now()
	if len(h.repeats) > 0 && !now.Before(h.repeats[0]) {
		h.repeats = h.repeats[1:]
		f.announceOnce(i, record)
	}
	if !now.Before(h.nextInspection) {
		count, err := f.Links.CountAddresses(i.Link(), record.Addresses)
		h.isIncomplete = err == nil && count < len(record.Addresses)
		h.nextInspection = now.Add(inspectionInterval)
		if h.isIncomplete {
			return now
		}
	}
	if len(h.repeats) > 0 {
		return h.repeats[0]
	}
	return h.nextInspection
}
