// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package netmanager keeps NetworkManager and systemd-networkd off the driver's interfaces, and finds out which
// interfaces they manage. It uses only files below /run, so a reboot undoes everything.
package netmanager

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Host is the node's network managers. A nil Host knows no manager, writes no file and keeps no problem.
type Host struct {
	// run is where the directories below the node's /run are mounted, or "" if they are not.
	run     string
	changed concurrency.Signal

	mu sync.Mutex // guards the fields below and the files
	// problems and shared have one entry for each source, such as a device manager.
	problems map[string][]v2alpha1.Problem
	shared   map[string][]int
}

// New returns the managers whose files are below run. If run is empty, the Host only collects problems.
func New(run string) *Host {
	h := &Host{run: run, problems: map[string][]v2alpha1.Problem{}, shared: map[string][]int{}}
	h.readShared()
	return h
}

// Enabled reports whether the agent has access to the managers' files.
func (h *Host) Enabled() bool { return h != nil && h.run != "" }

// Manager names a network manager in messages.
type Manager string

// The managers. Unknown stands for whatever has configured an interface that no known manager lists.
const (
	Networkd       Manager = "systemd-networkd"
	NetworkManager Manager = "NetworkManager"
	Unknown        Manager = "a network manager or a router advertisement"
)

// Each manager keeps a file for each interface in one of these directories.
const networkdStates, networkManagerStates = "systemd/netif/links", "NetworkManager/devices"

// Of returns the manager whose state file says that it manages an interface, or "".
func (h *Host) Of(index int) Manager {
	switch {
	case h.hasState(networkdStates, index, "ADMIN_STATE=configuring", "ADMIN_STATE=configured"):
		return Networkd
	case h.hasState(networkManagerStates, index, "managed=true"):
		return NetworkManager
	}
	return ""
}

// IsUndecided reports whether systemd-networkd still waits for udev before it takes or ignores a new interface.
func (h *Host) IsUndecided(index int) bool {
	return h.hasState(networkdStates, index, "ADMIN_STATE=pending", "ADMIN_STATE=initialized")
}

func (h *Host) hasState(dir string, index int, lines ...string) bool {
	if !h.Enabled() {
		return false
	}
	data, _ := os.ReadFile(filepath.Join(h.run, dir, strconv.Itoa(index))) // Only a running manager has the file.
	for _, line := range strings.Fields(string(data)) {
		if slices.Contains(lines, line) {
			return true
		}
	}
	return false
}

// ReloadCommand makes systemd-networkd before version 255 obey the rules. The copy makes that last beyond a reboot,
// after which systemd-networkd starts before the agent.
const ReloadCommand = "cp /run/" + networkFile + " /etc/systemd/network && networkctl reload"

// ManualFix is the fix for an interface that the agent's rules do not cover.
const ManualFix = `hide it from the manager, as the manual's page "Requirements" shows`

// Fix returns what to do about a manager that has an interface which the agent's rules are meant to cover.
func (h *Host) Fix(m Manager, ifName string) string {
	switch {
	case !h.Enabled():
		return "set the Helm value agent.networkManagers.enabled, or the agent's flag --host-run-dir"
	case m == Networkd:
		return "on the node, run: " + ReloadCommand
	case m == NetworkManager:
		return "on the node, run: nmcli device disconnect " + ifName + "; nmcli device set " + ifName + " managed no"
	}
	return "make the node's DHCP client ignore " + ifName
}

// Report replaces the problems that a source has found. The default reason is ManagedByHost.
func (h *Host) Report(source string, problems ...v2alpha1.Problem) {
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.report(source, problems...)
}

func (h *Host) report(source string, problems ...v2alpha1.Problem) {
	for i := range problems {
		problems[i].Reason = cmp.Or(problems[i].Reason, problem.ReasonManagedByHost)
	}
	if !reflect.DeepEqual(h.problems[source], problems) {
		h.problems[source] = problems
		h.changed.Notify()
	}
}

// Problems returns the problems of all sources, and a channel that is closed when they change.
func (h *Host) Problems() (all []v2alpha1.Problem, changed <-chan struct{}) {
	if h == nil {
		return nil, nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, source := range slices.Sorted(maps.Keys(h.problems)) {
		all = append(all, h.problems[source]...)
	}
	return all, h.changed.Changed()
}

// RunsTalos reports whether the node runs Talos. It asks the kernel, because VFs may be created before the agent
// has read its Node.
func RunsTalos() bool {
	var name unix.Utsname
	return unix.Uname(&name) == nil && strings.HasSuffix(unix.ByteSliceToString(name.Release[:]), "-talos")
}
