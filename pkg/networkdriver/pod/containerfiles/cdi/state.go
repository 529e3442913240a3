// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cdi

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"tags.cncf.io/container-device-interface/pkg/parser"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles"
	"github.com/cilium/networkdriver/pkg/problem"
)

// State is the health of the gate.
type State struct {
	// Resolved means that the runtime was seen to resolve CDI devices.
	Resolved bool
	// Problem is why the gate fails to block containers or fails to open, or nil.
	Problem error
}

// State returns the current state, and a channel that is closed when the state changes.
func (f *Files) State() (State, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return State{f.resolved, errors.Join(f.unresolved, f.hookErr, f.files.Err())}, f.changed.Changed()
}

var errUnresolved = problem.Errorf("the container runtime does not resolve CDI devices, so containers get no device " +
	"metadata and can start without their devices while the agent is down").
	Fix("enable CDI in the runtime (containerd 1.7: enable_cdi = true, and cdi_spec_dirs)")

// ReadMarkers returns the markers in a container's environment, and updates [Files.State] from them. A container that
// has one of the driver's CDI devices but no marker shows that the runtime does not resolve CDI devices. A marker that
// matches an open gate shows that the runtime resolves them. Any other marker proves nothing, because a pod can set its
// own environment.
func (f *Files) ReadMarkers(environment, devices []string) []Marker {
	markers := MarkersIn(environment)
	kind := parser.QualifiedName(f.vendor, class, "")
	if len(markers) == 0 && !slices.ContainsFunc(devices, func(id string) bool { return strings.HasPrefix(id, kind) }) {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case len(markers) == 0 && f.unresolved == nil:
		f.resolved = false
		f.unresolved = errUnresolved
		f.changed.Notify()
	case !f.resolved && slices.ContainsFunc(markers, f.matchesOpenGate):
		f.resolved = true
		f.unresolved = nil
		f.changed.Notify()
	}
	return markers
}

// matchesOpenGate reports whether an open gate gives containers this marker. The caller must hold f.mu.
func (f *Files) matchesOpenGate(m Marker) bool {
	o := f.open[m.Claim]
	return o != nil && o.sandbox == m.Sandbox
}

// findHook checks that the hook program is installed, because a container whose hook is missing cannot start at all.
// When the result changes, it adds the hook to the open gates or removes it. The caller must hold f.mu.
func (f *Files) findHook() {
	if f.Hook == "" {
		return
	}
	info, err := os.Lstat(f.Hook)
	if err == nil {
		err = checkExecutable(f.Hook, info)
	}
	if err != nil {
		err = fmt.Errorf("the gate hook is not in place, so while the agent is down a container can start without its "+
			"devices if its pod shares a claim or its sandbox was recreated: %w", err)
	}
	if containerfiles.SameError(f.hookErr, err) {
		return
	}
	if err != nil {
		f.Logger.Error("The gate hook is not in place, containers start without it", "error", err)
	} else {
		f.Logger.Info("The gate hook is in place again", "file", f.Hook)
	}
	f.hookErr = err
	f.changed.Notify()
	for claim, o := range f.open {
		_ = f.write(claim, o) // State reports a failure, and Repair retries
	}
}
