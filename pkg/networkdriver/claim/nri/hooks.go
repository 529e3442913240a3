// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nri

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/containerd/nri/pkg/api"
	"golang.org/x/sys/unix"
	kubetypes "k8s.io/apimachinery/pkg/types"
	specs "tags.cncf.io/container-device-interface/specs-go"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// HookTimeout is how long a hook may take if the runtime has the default plugin_request_timeout of two seconds.
const HookTimeout = 1500 * time.Millisecond

// hookShare is the part of the runtime's timeout that a hook may use. The rest is for the request and the answer.
const hookShare = 0.75

// memlock limits how much memory a process may lock. The pod's memory limit still applies without this limit.
const memlock = "RLIMIT_MEMLOCK"

// sourceAnnotation names the source from which kubelet got a pod. Static pods have no claims, and their UID in the API
// server differs from the one in the runtime.
const sourceAnnotation = "kubernetes.io/config.source"

// Devices are the operations on pods' devices that the hooks need. [executor.Executor] implements it.
type Devices interface {
	// HasDevices reports whether the pod has a device.
	HasDevices(pod kubetypes.UID) bool
	// InPlace reports whether every device of the pod is in this sandbox.
	InPlace(pod kubetypes.UID, sandboxID string) bool
	// CheckSandbox returns an error if a container with this environment and these CDI devices must not start in the sandbox.
	CheckSandbox(s types.Sandbox, environment, devices []string) error
	// LocksMemory reports whether a container with this environment needs to lock all of its memory.
	LocksMemory(environment []string) bool
	// AttachFor puts all devices of the pod into the sandbox, or none.
	AttachFor(ctx context.Context, s types.Sandbox, caller executor.Caller) error
	// Attaching reports whether an attach to a sandbox of the pod is running.
	Attaching(pod kubetypes.UID) bool
	// HoldContainer returns the OCI hooks in which a container waits for the attach, or why it cannot wait.
	HoldContainer(s types.Sandbox, environment []string) ([]*specs.Hook, error)
	// HoldNetNS keeps the sandbox's network namespace until release is called. The sandbox held has a path to the
	// namespace that stays valid after the runtime has removed its own.
	HoldNetNS(s types.Sandbox) (held types.Sandbox, release func())
	// Detach returns the devices in this sandbox to the host network namespace, and cancels a running Attach to that
	// sandbox.
	Detach(ctx context.Context, s types.Sandbox) error
	// SynchronizeFor reconciles the devices with the runtime's sandboxes after events were missed.
	SynchronizeFor(ctx context.Context, sandboxes []types.Sandbox, stopWaiting func())
}

// Params are the dependencies of [Hooks]. All are required.
type Params struct {
	Logger  *slog.Logger
	Devices Devices
	Events  types.Events

	// AdmitBySpec returns an error if a container must not start according to its pod's spec in the API server. It also
	// returns the CDI devices that the container is to get, because CRI-O and NRI before 0.10 do not report them.
	AdmitBySpec func(s types.Sandbox, container string, environment []string) (devices []string, err error)
	// MergedVariables returns the variables that a container gets in place of the values from its CDI specs. The
	// variable of a limit thus lists all devices of a container that has several requests for it.
	MergedVariables func(cdiDevices []string) map[string]string
	// Created learns of each new container that has CDI devices. The runtime waits for it.
	Created func(s types.Sandbox, ctr *api.Container, cdiDevices []string)
	// PreparedPods returns the pods with devices.
	PreparedPods func() []kubetypes.UID
	// Environment returns the variables for a container that opens these CDI devices directly.
	Environment func(pod kubetypes.UID, cdiDevices []string) map[string]string
	// PCIAddresses returns the addresses of a pod's devices by request.
	PCIAddresses func(pod kubetypes.UID) map[string]string
}

// Hooks handle the runtime's pod events.
type Hooks struct {
	Params
	timeout atomic.Int64 // a hook's timeout, in nanoseconds

	budget       budget
	running      concurrency.Operations
	sandboxes    sandboxes
	unlisted     unlisted
	synchronized atomic.Bool // the runtime has listed its sandboxes
}

// New returns the hooks for the pods' devices.
func New(p Params) *Hooks {
	h := &Hooks{Params: p}
	h.timeout.Store(int64(HookTimeout))
	return h
}

// setRequestTimeout adopts the time that the runtime waits for a plugin. Zero means that the runtime did not report it.
func (h *Hooks) setRequestTimeout(limit time.Duration) {
	if limit > 0 {
		h.timeout.Store(int64(hookShare * float64(limit)))
	}
}

// hookTimeout is how long a hook may keep the runtime waiting.
func (h *Hooks) hookTimeout() time.Duration { return time.Duration(h.timeout.Load()) }

// RunPodSandbox attaches the pod's devices. If that fails within the hook's time, it refuses the sandbox, and kubelet
// creates a new one. If the attach takes longer or needs the network, the sandbox starts and the attach continues in the
// background.
func (h *Hooks) RunPodSandbox(ctx context.Context, pod *api.PodSandbox) error {
	s := sandboxOf(pod)
	order := h.sandboxes.add(s)
	if !h.Devices.HasDevices(s.PodUID) {
		return nil
	}
	h.unlisted.forget(s.PodUID)
	crashpoint.Here(crashpoint.SandboxRun)
	finished, err := h.attach(ctx, s, h.maxWait())
	if !finished {
		h.Logger.Info("Attaching the pod's devices continues in the background; its containers start afterwards",
			"pod", s.Pod(), "sandbox", s.ID)
	}
	if err != nil && h.sandboxes.refuse(s.ID, order) {
		// The runtime may not report the end of a refused sandbox, and the work queue may have attached devices to that
		// sandbox.
		h.detach(ctx, s)
	}
	return problem.Report(err)
}

// attach waits for the attach of the pod's devices for at most maxWait. It reports a later failure in an
// event, because the runtime can no longer report it.
func (h *Hooks) attach(ctx context.Context, s types.Sandbox, maxWait time.Duration) (finished bool, err error) {
	if h.running.Has(detachKey{s.PodUID}) { // The attach follows the detach from the pod's former sandbox.
		maxWait = 0
	}
	ctx, stopWaiting := context.WithCancel(ctx)
	defer stopWaiting()
	caller := executor.Caller{
		Exists:      func() bool { return h.sandboxes.has(s.ID) },
		StopWaiting: stopWaiting, Timeout: max(maxWait-earlyGateTime, 0),
	}
	return h.await(ctx, "attach for pod "+s.Pod(), maxWait, func() error {
		ctx, cancel := moveContext(ctx)
		defer cancel()
		return h.Devices.AttachFor(ctx, s, caller)
	}, func(err error) {
		if err != nil && caller.Exists() {
			h.Events.Warn(s, types.ReasonFailedAttach, problem.Report(err).Error())
		}
	})
}

// moveContext returns the context for moving a pod's devices. That context outlasts the runtime's request.
func moveContext(request context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(request), executor.MoveTimeout)
}

// Sandboxes returns the sandboxes of the namespace's pods on this node, oldest first. A stopped sandbox is included
// until the runtime reports the stop.
func (h *Hooks) Sandboxes(namespace string) []types.Sandbox { return h.sandboxes.in(namespace) }

// SandboxesOf returns the sandboxes of the pod.
func (h *Hooks) SandboxesOf(pod kubetypes.UID) []types.Sandbox { return h.sandboxes.of(pod) }

// Running returns the sandboxes that have [types.Sandbox.Ran] set.
func (h *Hooks) Running() []types.Sandbox {
	return h.sandboxes.list(func(s known) bool { return s.Ran })
}

// KnownSandboxesOf is [Hooks.SandboxesOf], but returns an error until the runtime has listed its sandboxes. The error
// delays a pod's termination, which is safer than taking a device from a running pod.
func (h *Hooks) KnownSandboxesOf(pod kubetypes.UID) ([]types.Sandbox, error) {
	if !h.synchronized.Load() {
		return nil, errors.New("cannot tell whether the pod's sandbox is running: " +
			"the agent has not connected to the runtime through NRI since it started")
	}
	return h.SandboxesOf(pod), nil
}

// CreateContainer keeps every container of a pod from starting until the pod has all its devices: the container waits
// in the gate hook, or is refused. It also refuses a container that uses the claim of another pod. It allows a
// container with a userspace driver to lock its memory.
func (h *Hooks) CreateContainer(ctx context.Context, pod *api.PodSandbox, ctr *api.Container,
) (*api.ContainerAdjustment, []*api.ContainerUpdate, error) {
	s := sandboxOf(pod)
	if !h.sandboxes.has(s.ID) { // CRI-O can start a sandbox without an event
		h.sandboxes.add(s)
		h.unlisted.forget(s.PodUID)
	}
	var devices []string
	hooks, err := h.hold(ctx, s, ctr)
	if err == nil {
		devices, err = h.admit(pod, s, ctr)
	}
	if err != nil {
		err = fmt.Errorf("container %s cannot start until its pod has its devices: %w", ctr.GetName(), err)
		return nil, nil, problem.Report(problem.ContainerRefused.Wrap(err))
	}
	if len(devices) > 0 {
		h.Created(s, ctr, devices)
	}
	locksMemory := h.Devices.LocksMemory(ctr.GetEnv())
	variables := h.resourceVariables(pod, ctr)
	merged := h.MergedVariables(devices)
	if !locksMemory && len(hooks)+len(variables)+len(merged) == 0 {
		return nil, nil, nil
	}
	adjustment := &api.ContainerAdjustment{}
	maps.DeleteFunc(variables, func(name, _ string) bool { return merged[name] != "" }) // NRI refuses a second value
	addDefaults(adjustment, ctr, variables)
	for _, name := range slices.Sorted(maps.Keys(merged)) {
		adjustment.AddEnv(name, merged[name])
	}
	for _, hook := range hooks {
		adjustment.AddHooks(&api.Hooks{
			CreateRuntime: []*api.Hook{{Path: hook.Path, Args: hook.Args, Timeout: api.Int(hook.Timeout)}},
		})
	}
	if locksMemory {
		if !slices.ContainsFunc(ctr.GetRlimits(), isUnlimitedMemlock) { // NRI refuses a second plugin's equal value.
			adjustment.AddRlimit(memlock, unix.RLIM_INFINITY, unix.RLIM_INFINITY)
		}
		addDefaults(adjustment, ctr, h.Environment(s.PodUID, devices))
	}
	return adjustment, nil, nil
}

// hold returns the OCI hooks in which the container waits for its pod's devices. It starts an attach if none is
// running, as when the sandbox started while the agent was down. It waits only for an attach that it has started and
// that has not failed before.
func (h *Hooks) hold(ctx context.Context, s types.Sandbox, ctr *api.Container) ([]*specs.Hook, error) {
	if h.Devices.InPlace(s.PodUID, s.ID) {
		return nil, nil
	}
	hooks, err := h.Devices.HoldContainer(s, ctr.GetEnv())
	if err == nil || h.Devices.Attaching(s.PodUID) {
		return hooks, err
	}
	var maxWait time.Duration
	if errors.Is(err, executor.ErrStillAttaching) {
		maxWait = h.maxWait()
	}
	if _, err := h.attach(ctx, s, maxWait); err != nil {
		return nil, err
	}
	return h.Devices.HoldContainer(s, ctr.GetEnv())
}

// admit checks a container against its pod's spec and against its CDI devices, which it returns.
func (h *Hooks) admit(pod *api.PodSandbox, s types.Sandbox, ctr *api.Container) (devices []string, err error) {
	if pod.GetAnnotations()[sourceAnnotation] == "api" {
		s.Ran = h.sandboxes.ran(s.ID)
		devices, err = h.AdmitBySpec(s, ctr.GetName(), ctr.GetEnv())
	}
	for _, device := range ctr.GetCDIDevices() {
		devices = append(devices, device.GetName())
	}
	// CheckSandbox also runs for a refused container, because it detects a runtime that has CDI disabled.
	sandboxErr := h.Devices.CheckSandbox(s, ctr.GetEnv(), devices)
	if err != nil {
		return devices, err
	}
	return devices, sandboxErr
}

// StopPodSandbox begins to return the devices in this sandbox to the host network namespace, but not those in a newer
// sandbox of the same pod. It never fails, so it does not block the pod's deletion. A device that fails to return stays
// in the table with its error, and is retried when the sandbox is removed and when the claim is unprepared.
func (h *Hooks) StopPodSandbox(ctx context.Context, pod *api.PodSandbox) error {
	h.release(ctx, pod)
	return nil
}

// RemovePodSandbox does the same as [Hooks.StopPodSandbox], because runtimes remove a sandbox that failed to start
// without stopping it first.
func (h *Hooks) RemovePodSandbox(ctx context.Context, pod *api.PodSandbox) error {
	h.release(ctx, pod)
	return nil
}

func (h *Hooks) release(ctx context.Context, pod *api.PodSandbox) {
	if s := h.sandboxes.remove(sandboxOf(pod)); h.Devices.HasDevices(s.PodUID) {
		h.detach(ctx, s)
	}
}

// detach returns the sandbox's devices to the host in the background. The hook must not wait, because the pod's links,
// routes and rules decide how long that takes.
func (h *Hooks) detach(ctx context.Context, s types.Sandbox) {
	held, release := h.Devices.HoldNetNS(s)
	end := h.running.BeginWithKey(detachKey{s.PodUID}, fmt.Sprintf("detach for pod %s (%s)", s.Pod(), s.PodUID))
	go panics.Guard(func() {
		defer end()
		defer release()
		ctx, cancel := moveContext(ctx)
		defer cancel()
		defer crashpoint.Here(crashpoint.SandboxStopped)
		if err := h.Devices.Detach(ctx, held); err != nil {
			h.Logger.Error("A device did not return from a pod to the host network namespace; "+
				"it is tried again when its claim is unprepared", "pod", s.Pod(), "sandbox", s.ID, "error", err)
		}
	})()
}

// detachKey identifies a running detach from any sandbox of the pod.
type detachKey struct{ pod kubetypes.UID }

// Synchronize makes up for the events that the agent missed while it was down. Work that takes longer than the hook's
// time continues in the background, and CreateContainer refuses the containers of those pods meanwhile.
func (h *Hooks) Synchronize(ctx context.Context, pods []*api.PodSandbox, containers []*api.Container,
) ([]*api.ContainerUpdate, error) {
	running := map[string]bool{} // has an entry for each sandbox with containers
	for _, c := range containers {
		id := c.GetPodSandboxId()
		running[id] = running[id] || c.GetState() == api.ContainerState_CONTAINER_RUNNING
	}
	all := make([]types.Sandbox, len(pods))
	for i, pod := range pods {
		all[i] = sandboxOf(pod)
		all[i].Ran, all[i].Populated = running[pod.GetId()]
	}
	h.sandboxes.replace(all)
	h.synchronized.Store(true)

	ctx, stopWaiting := context.WithCancel(ctx)
	defer stopWaiting()
	// Leave most of the runtime's timeout for transferring the list, which is slow on an overloaded node. If the answer
	// is late, the runtime disconnects the agent and creates containers without asking it.
	finished, _ := h.await(ctx, "synchronize with the runtime", h.maxWait()/2, func() error {
		h.Devices.SynchronizeFor(context.WithoutCancel(ctx), all, stopWaiting)
		return nil
	}, func(error) {})
	if !finished && ctx.Err() == nil {
		h.Logger.Info("Synchronizing with the runtime continues in the background", "sandboxes", len(all))
	}
	return nil, nil
}

// Wait returns when no hook has work running.
func (h *Hooks) Wait() { h.running.Wait() }

// Stuck describes work that has been running for longer than limit, or returns "". Such work is blocked in the kernel,
// and only a restart of the agent can help.
func (h *Hooks) Stuck(limit time.Duration) string { return h.running.OlderThan(limit) }

func isUnlimitedMemlock(limit *api.POSIXRlimit) bool {
	return limit.GetType() == memlock && limit.GetSoft() == unix.RLIM_INFINITY
}
