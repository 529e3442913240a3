// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package xdpguard refuses the bind of AF_XDP sockets in the network namespaces of chosen pods. Such a socket would
// send past every rule in the pod. One BPF program serves the node, and is attached only while a pod needs it.
//
// No method fails. [Guard.Gap] says why a pod can use AF_XDP all the same, and [Guard.Sweep] tries again.
package xdpguard

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/problem"
)

// Guard keeps the program and its list of namespaces.
type Guard struct {
	log *slog.Logger
	// bpffs are the paths at which the node's BPF file system may be, now or later.
	bpffs []string

	// gaps has the answers of [Guard.Gap] for each denied pod, so that no reader waits for the kernel.
	gaps atomic.Pointer[map[kubetypes.UID]error]

	mu     sync.Mutex // serializes the changes in the kernel, and guards the fields below
	loader *loader
	// program is nil while no pod needs it, and after a failure to load it.
	program *program
	failure error
	// isPinned is true if the pins are those of this program. Otherwise, pinFailure says why.
	isPinned   bool
	pinFailure error
	pods       map[kubetypes.UID]*pod
}

// pod is a pod that must not use AF_XDP.
type pod struct {
	// netns is empty for a pod of an earlier agent, until [Guard.Deny] names its namespace again.
	netns string
	// cookie is the pod's key in the program's map, or zero.
	cookie uint64
	// gap is nil once the pod is known to have no bound socket, and to get none.
	gap error
}

// New returns a guard that pins its program in the first of the paths that is a BPF file system.
func New(log *slog.Logger, bpffs ...string) *Guard {
	g := &Guard{log: log, bpffs: bpffs, loader: newLoader(), pods: map[kubetypes.UID]*pod{}}
	g.publish()
	return g
}

// Load makes the program ready, so that [Guard.Deny] need not wait for the kernel to verify and attach it.
func (g *Guard) Load() { g.change(g.load) }

// Deny refuses AF_XDP in the pod's network namespace, instead of in any former one.
func (g *Guard) Deny(uid kubetypes.UID, netns string) {
	g.change(func() {
		g.load()
		p := g.podOf(uid)
		if p.netns != netns || p.gap != nil {
			p.netns = netns
			g.list(uid, p)
		}
	})
}

// podOf returns the state of a pod, which it adds if the pod is new.
func (g *Guard) podOf(uid kubetypes.UID) *pod {
	if g.pods[uid] == nil {
		g.pods[uid] = &pod{}
	}
	return g.pods[uid]
}

// Allow undoes [Guard.Deny].
func (g *Guard) Allow(uid kubetypes.UID) {
	if g.Denies(uid) {
		g.change(func() { g.forget(uid) })
	}
}

// Denies reports from memory whether this agent or an earlier one was asked to deny the pod.
func (g *Guard) Denies(uid kubetypes.UID) bool {
	_, found := (*g.gaps.Load())[uid]
	return found
}

// Gap returns from memory why a denied pod can use AF_XDP all the same, or nil. The error names no pod.
func (g *Guard) Gap(uid kubetypes.UID) error { return (*g.gaps.Load())[uid] }

// Sweep forgets the pods that needed does not return, and detaches the program with the last of them. It then does the
// work of [Guard.CloseGaps]. No other method runs while Sweep calls needed.
func (g *Guard) Sweep(needed func() []kubetypes.UID) (changed bool) {
	return g.retry(func() {
		keep := needed()
		if len(keep) == 0 {
			g.remove()
			return
		}
		g.load()
		for uid := range g.pods {
			if !slices.Contains(keep, uid) {
				g.forget(uid)
			}
		}
	})
}

// CloseGaps tries to close the gaps, and reports whether any has changed. It forgets no pod.
func (g *Guard) CloseGaps() (changed bool) {
	return g.retry(func() {
		if len(g.pods) > 0 {
			g.load()
		}
	})
}

// retry forgets a temporary failure, calls prepare, and lists the pods with a gap again.
func (g *Guard) retry(prepare func()) (changed bool) {
	before := *g.gaps.Load()
	g.change(func() {
		if isTemporary(g.failure) {
			g.failure = nil
		}
		prepare()
		for uid, p := range g.pods {
			if p.gap != nil && p.netns != "" && g.program != nil {
				g.list(uid, p)
			}
		}
	})
	return !maps.EqualFunc(before, *g.gaps.Load(), sameText)
}

// Close releases the program, which stays attached if it is pinned.
func (g *Guard) Close() {
	g.change(func() {
		g.release()
		g.loader.close()
	})
}

func (g *Guard) change(do func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	do()
	g.publish()
}

func (g *Guard) publish() {
	gaps := make(map[kubetypes.UID]error, len(g.pods))
	for uid, p := range g.pods {
		if p.gap != nil {
			gaps[uid] = p.gap
		} else {
			gaps[uid] = g.pinFailure
		}
	}
	g.gaps.Store(&gaps)
}

// load takes over the program of an earlier agent or attaches a new one, and pins it. It does not repeat a failed
// attempt, which would read the kernel's BTF for each pod.
func (g *Guard) load() {
	dir, err := findPinDir(g.bpffs)
	if g.program == nil && g.failure == nil && err == nil {
		if err := g.adopt(dir); err != nil && !errors.Is(err, os.ErrNotExist) {
			g.log.Warn("Cannot take over the pinned BPF program; replacing it", "directory", dir, "error", err)
		}
	}
	if g.program == nil && g.failure == nil {
		g.program, g.failure = g.loader.attach()
		if g.failure != nil {
			g.log.Warn("Cannot load the BPF program that refuses AF_XDP sockets", "error", g.failure)
		}
	}
	if g.program == nil {
		return
	}
	if err == nil && (!g.isPinned || !hasPins(dir)) {
		err = g.program.pin(dir)
	}
	g.isPinned = err == nil
	if !g.isPinned {
		err = problem.Errorf("the agent refuses AF_XDP only while it runs, because %w", err).
			Fix("mount a writable one there with `mount -t bpf bpffs /sys/fs/bpf`, and restart the agent if this lasts")
	}
	switch {
	case sameText(err, g.pinFailure):
	case err == nil:
		g.log.Info("The BPF program that refuses AF_XDP sockets is now pinned")
	default:
		g.log.Warn("Cannot pin the BPF program that refuses AF_XDP sockets", "error", err)
	}
	g.pinFailure = err
}

func (g *Guard) adopt(dir string) error {
	earlier, listings, err := adopt(dir)
	if err != nil {
		return err
	}
	g.program = earlier
	g.isPinned = true
	for cookie, l := range listings {
		p := g.podOf(l.pod())
		if p.cookie != 0 { // The earlier agent exited while the pod changed its sandbox. Deny lists the right one.
			g.unlist(p)
		}
		p.cookie = cookie
		if l.Unverified {
			p.gap = openSocket()
		}
	}
	return nil
}

func openSocket() error {
	return problem.Errorf("the pod has opened such a socket while the agent could not refuse its use").
		Fix("recreate the pod")
}

// list puts the pod's namespace into the map, and records what gap remains.
func (g *Guard) list(uid kubetypes.UID, p *pod) {
	var gap error
	err := inNamespace(p.netns, func(cookie uint64) error {
		if cookie == p.cookie && p.gap == nil { // A socket that the pod has opened since then is not bound.
			return nil
		}
		if g.program != nil && cookie != p.cookie {
			if err := g.program.namespaces.Put(cookie, listingOf(uid, true)); err != nil {
				return err
			}
			g.unlist(p)
			p.cookie = cookie
		}
		// The count follows the listing, so that no socket can be bound in between.
		supported, open, err := xdpSockets()
		switch {
		case err != nil:
			return err
		case g.program == nil && supported:
			gap = problem.Errorf("the agent cannot load its BPF program: %w", g.failure).
				Fix("drop NET_RAW, or restart the agent on a kernel that has BTF and permits tracing programs " +
					"(on arm64, Linux 6.4 or later)")
		case open:
			gap = openSocket()
		case g.program != nil:
			return g.program.namespaces.Put(cookie, listingOf(uid, false))
		}
		return nil
	})
	p.gap = gap
	if err != nil {
		p.gap = fmt.Errorf("the agent has not yet added the pod's network namespace to its BPF map: %w", err)
	}
}

func (g *Guard) unlist(p *pod) {
	if p.cookie == 0 {
		return
	}
	if err := g.program.namespaces.Delete(p.cookie); err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
		g.log.Warn("Cannot allow AF_XDP sockets in a network namespace again", "cookie", p.cookie, "error", err)
	}
	p.cookie = 0
}

func (g *Guard) forget(uid kubetypes.UID) {
	if p := g.pods[uid]; p != nil {
		g.unlist(p)
		delete(g.pods, uid)
	}
}

// remove also removes a program that an earlier agent has left.
func (g *Guard) remove() {
	if dir, err := findPinDir(g.bpffs); err == nil {
		if g.program == nil && hasPins(dir) {
			_ = g.adopt(dir) // If this fails, its pods are refused until the kernel has detached it.
		}
		if err := unpin(dir); err != nil && g.program != nil {
			g.log.Warn("Cannot remove the BPF program that refuses AF_XDP sockets", "error", err)
		}
	}
	for uid := range g.pods { // The kernel detaches an unpinned program only a moment later.
		g.forget(uid)
	}
	g.release()
}

func (g *Guard) release() {
	if g.program != nil {
		g.program.close()
	}
	g.program = nil
	g.isPinned = false
	g.pinFailure = nil
	clear(g.pods)
}

// isTemporary reports whether the kernel has only lacked resources.
func isTemporary(err error) bool {
	return slices.ContainsFunc([]error{unix.ENOMEM, unix.EMFILE, unix.ENFILE, unix.EAGAIN, unix.EBUSY},
		func(temporary error) bool { return errors.Is(err, temporary) })
}

func sameText(a, b error) bool {
	if a == nil || b == nil {
		return a == nil && b == nil
	}
	return a.Error() == b.Error()
}
