// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package ciliumvlan finds out which VLANs the node's Cilium drops, and keeps a new VLAN interface from stopping it.
//
// The package relies on one rule, which Cilium 1.18 to 1.21 share. Cilium's program on a NIC drops tagged frames,
// unless bpf.vlanBypass has 0. Otherwise, Cilium loads a list with the program: the existing VLAN interfaces on its
// devices that are its devices too, or whose ID is in bpf.vlanBypass. With more than five, it cannot load its datapath,
// and after its next restart no pod gets eth0.
//
// The versions differ in where they keep that list, when they renew it, and whether an interface without an address
// can be a device. A verdict that depends on these is a guess.
package ciliumvlan

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"
)

// Detector finds the node's Cilium and reads its settings. A nil Detector finds nothing.
type Detector struct {
	log *slog.Logger
	// makesNoGuess is true if an administrator has said that Cilium passes all VLANs.
	makesNoGuess bool
	// proc is where the processes are.
	proc string

	// creating serializes the creation of VLAN interfaces, so that each one is counted before the next.
	creating sync.Mutex
	// expectedSince is when the agent saw Cilium's pod, or zero. creating guards it.
	expectedSince time.Time

	mu sync.Mutex // guards the fields below
	// seen maps the index of each VLAN interface to when the agent first saw it.
	seen map[int]time.Time
	// last outlasts its run, as Cilium's programs do.
	last *settings
}

// New returns the Cilium of this node. Outside Cilium's pod, the agent needs hostPID and SYS_PTRACE to see it.
func New(log *slog.Logger, passesAll bool) *Detector {
	return &Detector{log: log, proc: "/proc", makesNoGuess: passesAll}
}

// NotePods takes the node's pods at the agent's start. After a reboot, only they show that Cilium is about to run.
func (d *Detector) NotePods(pods []*corev1.Pod) {
	isCilium := func(p *corev1.Pod) bool { return p.Labels["k8s-app"] == "cilium" && p.Spec.HostNetwork }
	if d != nil && slices.ContainsFunc(pods, isCilium) {
		d.creating.Lock()
		defer d.creating.Unlock()
		d.expectedSince = time.Now()
	}
}

// noteVLANs returns since when each VLAN interface is known to exist.
func (d *Detector) noteVLANs(vlans map[vlanOnLink]netlink.Link) map[int]time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	seen := map[int]time.Time{}
	for _, l := range vlans {
		seen[l.Attrs().Index] = cmp.Or(d.seen[l.Attrs().Index], time.Now())
	}
	d.seen = seen
	return seen
}

// settings returns those of Cilium's latest run, or nil if the agent has seen none.
func (d *Detector) settings() *settings {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.last == nil || !d.last.isCurrent() {
		if s := findSettings(d.proc); s != nil {
			d.last = s
		}
	}
	return d.last
}
