// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package ciliumvlan finds out which VLANs the node's Cilium drops, and keeps a new VLAN interface from stopping Cilium.
//
// Cilium's program on a NIC drops tagged frames, unless bpf.vlanBypass has 0. Otherwise, Cilium compiles a list into the
// program: the existing VLAN interfaces on its devices that are its devices too, or whose ID is in bpf.vlanBypass. With
// more than five, it cannot compile its datapath, and after its next restart no pod gets eth0.
//
// The package only reads. What it cannot read makes a verdict a guess.
package ciliumvlan

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// startTime limits how long the agent waits for a Cilium that is starting.
const startTime = 10 * time.Minute

// Node is the node's Cilium, if it has one. A nil Node finds nothing.
type Node struct {
	log *slog.Logger
	// roots are the root directories in which to look for Cilium's files.
	roots []string
	// makesNoGuess is true if an administrator has said that Cilium passes all VLANs.
	makesNoGuess bool
	// proc is where the processes are.
	proc string

	// creating serializes the creation of VLAN interfaces, so that each one is counted before the next.
	creating sync.Mutex
	// waitingSince is when a new VLAN interface began to wait for Cilium's start. creating guards it.
	waitingSince time.Time

	mu     sync.Mutex // guards the fields below
	config watchedFile[bypassList]
	header watchedFile[compiledList]
	// devices is Cilium's last answer, which outlasts its restart.
	devices *devicePatterns
	request request
}

// request is the state of the question to one run of Cilium.
type request struct {
	// config identifies the run.
	config os.FileInfo
	// isOver is true once Cilium has answered or refused.
	isOver bool
	// The pause between attempts grows, because each costs Cilium and holds up a scan.
	pause time.Duration
	next  time.Time
}

// New returns the Cilium of this node. Inside Cilium's pod, the agent has Cilium's directories. Beside it, the agent
// reaches the host's root through process 1, which needs hostPID and SYS_PTRACE.
func New(log *slog.Logger, passesAll bool) *Node {
	return &Node{log: log, roots: []string{"/", "/host", "/proc/1/root"}, proc: "/proc", makesNoGuess: passesAll}
}

// state is what the running Cilium shows. Each pointer is nil if that part is unknown.
type state struct {
	bypass   *bypassList
	compiled *compiledList
	devices  *devicePatterns
	// started is when Cilium has written its config. hasAnswered is true once that run has answered or refused.
	started     time.Time
	hasAnswered bool
}

func (s state) bypasses(vlan int) bool { return s.bypass != nil && slices.Contains(s.bypass.IDs, vlan) }

// read rereads the files that have changed, and asks each run of Cilium once for its setting devices.
func (n *Node) read() (s state) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, root := range n.roots {
		dir := filepath.Join(root, runDir)
		if s.bypass = n.config.read(filepath.Join(dir, configFile), parseBypass); s.bypass == nil {
			continue
		}
		s.compiled = n.header.read(filepath.Join(dir, headerFile), parseCompiled)
		if !isSame(n.request.config, n.config.info) {
			n.request = request{config: n.config.info}
		}
		if !s.bypasses(0) && !n.request.isOver && !time.Now().Before(n.request.next) {
			n.ask(filepath.Join(dir, socketFile))
		}
		s.devices, s.started, s.hasAnswered = n.devices, n.config.info.ModTime(), n.request.isOver
		break
	}
	return s
}

func (n *Node) ask(socket string) {
	r := &n.request
	switch devices, err := askForDevices(socket, n.proc); {
	case errors.Is(err, errNotListening):
	case err == nil:
		n.devices, r.isOver = devices, true
	case errors.Is(err, errRefused):
		n.devices, r.isOver = nil, true
		n.log.Info("Cannot read Cilium's setting devices", "error", err)
	default:
		r.pause = min(max(2*r.pause, 10*time.Second), time.Hour)
		r.next = time.Now().Add(r.pause)
		n.log.Info("Cannot read Cilium's setting devices, retrying", "in", r.pause, "error", err)
	}
}

// isInstalled reports whether Cilium has run on the node before, because its CNI configuration outlasts a reboot.
func (n *Node) isInstalled() bool {
	return slices.ContainsFunc(n.roots, func(root string) bool {
		_, err := os.Stat(filepath.Join(root, cniConfigFile))
		return err == nil
	})
}

// watchedFile keeps what a file has said until the file changes.
type watchedFile[T any] struct {
	info  os.FileInfo
	value *T
}

// read returns nil if the file is missing or has another format.
func (f *watchedFile[T]) read(path string, parse func([]byte) *T) *T {
	info, err := os.Stat(path)
	if err != nil {
		return nil
	}
	if !isSame(f.info, info) {
		content, err := os.ReadFile(path)
		if err != nil {
			return nil
		}
		f.info, f.value = info, parse(content)
	}
	return f.value
}

func isSame(a, b os.FileInfo) bool {
	return a != nil && os.SameFile(a, b) && a.ModTime().Equal(b.ModTime()) && a.Size() == b.Size()
}
