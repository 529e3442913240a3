// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimtest

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/drift"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// Host is the machine that the fake devices change. It implements most of the executor's dependencies.
type Host struct {
	fakenode.Node
	// IfIndex is the index that each link gets in its pod.
	IfIndex          int
	Mu               sync.Mutex               // guards the fields below
	VLANs            map[string]int           // keyed by device
	Calls            []string                 // such as "setup a", "free a" and "return a"
	Fail             map[string]error         // the error to inject, keyed by call
	Block            map[string]chan struct{} // keyed by call; the call waits until the channel is closed
	OnDetach         func()
	Timeout          time.Duration // replaces the executor's timeouts, if set
	Running          []types.Sandbox
	Events           []string
	NeedsReprepare   []tables.ClaimRef
	KeptMetadata     [][]tables.ClaimRef                       // the claims that each cleanup of metadata files kept
	ReleasedRetained []kubetypes.UID                           // the claims whose retained addresses were released
	Held             func(*tables.DRAAllocation) (bool, error) // implements IsHeld
	Drift            func() error                              // returns the drift of the first device, if set
	FreeCancelled    bool                                      // whether Free was called with a cancelled context
}

// Enter records the call, waits if the call is blocked, and returns the error that is injected for it.
func (h *Host) Enter(ctx context.Context, call string) error {
	h.Mu.Lock()
	h.Calls = append(h.Calls, call)
	err := h.Fail[call]
	wait := h.Block[call]
	h.Mu.Unlock()
	if wait != nil {
		select {
		case <-wait:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return err
}

// TakeCalls returns the recorded calls and clears them.
func (h *Host) TakeCalls() []string {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	calls := h.Calls
	h.Calls = nil
	return testenv.SortRuns(calls, "setup ")
}

// Seen returns a condition that is true once the call has been recorded.
func (h *Host) Seen(call string) func() bool {
	return func() bool {
		h.Mu.Lock()
		defer h.Mu.Unlock()
		return slices.Contains(h.Calls, call)
	}
}

// VLAN returns the device's VLAN, and whether the device is set up.
func (h *Host) VLAN(device string) (int, bool) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	vlan, set := h.VLANs[device]
	return vlan, set
}

func (h *Host) Detach(ctx context.Context, _ string, dev types.Device) error {
	if err := h.Enter(ctx, "return "+dev.IfName()); err != nil {
		return err
	}
	if h.OnDetach != nil {
		h.OnDetach()
	}
	return nil
}

func (h *Host) Attach(ctx context.Context, netns string, dev types.Device, _ int, config types.DeviceConfig, _ func(),
) (*types.Attachment, error) {
	if err := h.Enter(ctx, "attach "+dev.IfName()+" "+netns); err != nil {
		return nil, err
	}
	return &types.Attachment{IfName: config.PodIfName, IfIndex: h.IfIndex}, nil
}
func (h *Host) Locate(context.Context, string, types.Device) (links.Location, error) {
	return links.Location{}, errors.New("not expected")
}

func (h *Host) CheckNetNS(netns string) error {
	if netns == "" {
		return errors.New("gone")
	}
	return nil
}
func (h *Host) Warn(s types.Sandbox, reason, message string) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	h.Events = append(h.Events, s.PodName+": "+reason+": "+message)
}

func (h *Host) WarnClaim(claim tables.ClaimRef, pod resourceapi.ResourceClaimConsumerReference, reason, message string) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	h.Events = append(h.Events, claim.Name+", "+pod.Name+": "+reason+": "+message)
}

// Sandboxes returns the sandboxes of a namespace, oldest first.
func (h *Host) Sandboxes(namespace string) []types.Sandbox {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	return slices.DeleteFunc(slices.Clone(h.Running), func(s types.Sandbox) bool { return s.PodNamespace != namespace })
}

func (h *Host) SandboxesOf(pod kubetypes.UID) ([]types.Sandbox, error) {
	return slices.DeleteFunc(h.Sandboxes("default"), func(s types.Sandbox) bool { return s.PodUID != pod }), nil
}

// StartSandbox adds a sandbox for the pod.
func (h *Host) StartSandbox(pod, id string) types.Sandbox {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	s := types.Sandbox{ID: id, PodUID: kubetypes.UID("uid-" + pod), PodNamespace: "default", PodName: pod, NetNS: "/" + id}
	h.Running = append(h.Running, s)
	return s
}

// StopSandbox removes a sandbox.
func (h *Host) StopSandbox(id string) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	h.Running = slices.DeleteFunc(h.Running, func(s types.Sandbox) bool { return s.ID == id })
}

// TakeEvents returns the recorded events and clears them.
func (h *Host) TakeEvents() []string {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	events := h.Events
	h.Events = nil
	return events
}
func (h *Host) Check(_ context.Context, rows []*tables.DRAAllocation) []error {
	errs := make([]error, len(rows))
	if h.Drift != nil {
		errs[0] = h.Drift()
	}
	return errs
}
func (h *Host) Validate(dev types.Device, config types.DeviceConfig) error {
	return dev.Validate(config)
}
func (h *Host) Setup(ctx context.Context, dev types.Device, config types.DeviceConfig) (types.Device, error) {
	return dev.Setup(ctx, config)
}
func (h *Host) Free(ctx context.Context, dev types.Device, config types.DeviceConfig) error {
	return dev.Free(ctx, config)
}
func (h *Host) Update([]*tables.DRAAllocation) error { return nil }
func (h *Host) RestoreSpecs()                        {}
func (h *Host) RemoveOtherMetadata(kept []tables.ClaimRef) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	h.KeptMetadata = append(h.KeptMetadata, kept)
}
func (h *Host) RemoveMetadata(claim tables.ClaimRef) {
	_ = h.Enter(context.Background(), "undescribe "+claim.Name)
}
func (h *Host) Now() time.Time { return time.Now() }
func (h *Host) WithTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if h.Timeout > 0 {
		limit = h.Timeout
	}
	return context.WithTimeout(ctx, limit)
}

func (h *Host) Remember(_ context.Context, dev types.Device, _ types.DeviceConfig) (types.Device, error) {
	return dev, nil
}
func (h *Host) Save(*tables.DRAAllocation, bool) error { return nil }
func (h *Host) Remove(*tables.DRAAllocation) error     { return nil }

func (h *Host) MarkNeedsReprepare(claim tables.ClaimRef) error {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	h.NeedsReprepare = append(slices.DeleteFunc(h.NeedsReprepare, func(c tables.ClaimRef) bool { return c == claim }), claim)
	return nil
}

func (h *Host) ClearNeedsReprepare(claim kubetypes.UID) error {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	h.NeedsReprepare = slices.DeleteFunc(h.NeedsReprepare, func(c tables.ClaimRef) bool { return c.UID == claim })
	return nil
}

func (h *Host) ReleaseRetained(claim kubetypes.UID) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	h.ReleasedRetained = append(h.ReleasedRetained, claim)
}

func (h *Host) ClaimsToReprepare() []tables.ClaimRef {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	return slices.Clone(h.NeedsReprepare)
}

func (h *Host) IsHeld(_ context.Context, row *tables.DRAAllocation) (bool, error) {
	if h.Held == nil {
		return false, errors.New("not expected")
	}
	return h.Held(row)
}

func (h *Host) Examine(ctx context.Context, rows []*tables.DRAAllocation) (findings []drift.Finding) {
	if len(rows) == 0 {
		return nil
	}
	for _, err := range h.Check(ctx, rows) {
		findings = append(findings, drift.Finding{Drift: err})
	}
	return findings
}
