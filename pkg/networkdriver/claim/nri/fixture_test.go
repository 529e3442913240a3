// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nri

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/containerd/nri/pkg/api"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"
	specs "tags.cncf.io/container-device-interface/specs-go"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// fakePods are pods whose devices are in one sandbox or in none.
type fakePods struct {
	heldNetNS atomic.Int32

	attaching sync.Map // by pod

	mu    sync.Mutex               // guards the fields below
	place map[kubetypes.UID]string // sandbox by pod
	calls []string                 // "attach s1"
	seen  []types.Sandbox          // of the last call
	fail  map[string]error         // by call
	admit error                    // returned for a container with an environment or CDI devices
	block map[string]chan struct{} // calls that block and ignore their context
}

func newFakePods() *fakePods {
	return &fakePods{place: map[kubetypes.UID]string{}, fail: map[string]error{}, block: map[string]chan struct{}{}}
}

// enter records the call, waits if the call is blocked, and returns its injected error.
func (p *fakePods) enter(ctx context.Context, call string, seen ...types.Sandbox) error {
	p.mu.Lock()
	p.calls = append(p.calls, call)
	p.seen = seen
	block := p.block[call]
	err := p.fail[call]
	p.mu.Unlock()
	if block == nil {
		return err
	}
	<-block
	return cmp.Or(ctx.Err(), err)
}

func (p *fakePods) Warn(s types.Sandbox, reason, message string) {
	_ = p.enter(context.Background(), "event "+reason+": "+message, s)
}

func (p *fakePods) prepare(pod kubetypes.UID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.place[pod] = ""
}

func (p *fakePods) where(pod kubetypes.UID) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.place[pod]
}

func (p *fakePods) callCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.calls)
}

func (p *fakePods) takeCalls() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	calls := p.calls
	p.calls = nil
	return calls
}

func (p *fakePods) failWith(call string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fail[call] = err
}

// hold makes the call wait until the returned function is called.
func (p *fakePods) hold(call string) (release func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := make(chan struct{})
	p.block[call] = c
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.block, call)
		close(c)
	}
}

func (p *fakePods) HasDevices(pod kubetypes.UID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, ok := p.place[pod]
	return ok
}

func (p *fakePods) InPlace(pod kubetypes.UID, sandboxID string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	at, ok := p.place[pod]
	return !ok || at == sandboxID
}

func (p *fakePods) CheckSandbox(s types.Sandbox, environment, devices []string) error {
	if len(environment) == 0 {
		return nil
	}
	_ = p.enter(context.Background(), strings.Join(slices.Concat([]string{"admit", s.ID}, environment, devices), " "))
	return p.admit
}

func (p *fakePods) LocksMemory(environment []string) bool {
	return slices.Contains(environment, "DPDK=yes")
}

func (p *fakePods) Attach(ctx context.Context, s types.Sandbox) error {
	if err := p.enter(ctx, "attach "+s.ID, s); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.place[s.PodUID] = s.ID
	return nil
}

func (p *fakePods) AttachFor(ctx context.Context, s types.Sandbox, _ executor.Caller) error {
	p.attaching.Store(s.PodUID, true)
	defer p.attaching.Delete(s.PodUID)
	return p.Attach(ctx, s)
}

func (p *fakePods) Attaching(pod kubetypes.UID) bool {
	_, running := p.attaching.Load(pod)
	return running
}

func (p *fakePods) HoldNetNS(s types.Sandbox) (types.Sandbox, func()) {
	p.heldNetNS.Add(1)
	s.NetNS = "held " + s.NetNS
	return s, func() { p.heldNetNS.Add(-1) }
}

func (p *fakePods) HoldContainer(s types.Sandbox, _ []string) ([]*specs.Hook, error) {
	if !p.InPlace(s.PodUID, s.ID) {
		return nil, executor.ErrStillAttaching
	}
	return nil, nil
}

func (p *fakePods) SynchronizeFor(ctx context.Context, sandboxes []types.Sandbox, _ func()) {
	p.Synchronize(ctx, sandboxes)
}

func (p *fakePods) Detach(ctx context.Context, s types.Sandbox) error {
	if err := p.enter(ctx, "detach "+s.ID, s); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.place[s.PodUID] = ""
	return nil
}

func (p *fakePods) Synchronize(ctx context.Context, sandboxes []types.Sandbox) {
	if p.enter(ctx, "synchronize", sandboxes...) != nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range sandboxes {
		if _, ok := p.place[s.PodUID]; ok {
			p.place[s.PodUID] = s.ID
		}
	}
}

func (p *fakePods) Ensure(ctx context.Context, sandboxesOf func(kubetypes.UID) []types.Sandbox) {
	_ = p.enter(ctx, "ensure", sandboxesOf("pod")...)
}

type fixture struct {
	pods    *fakePods
	hooks   *Hooks
	metrics *Metrics
}

func newFixture(tb testing.TB) *fixture {
	metrics, err := NewMetrics(prometheus.NewRegistry())
	require.NoError(tb, err)
	pods := newFakePods()
	hooks := New(fakenode.Complete(Params{Logger: slog.New(slog.DiscardHandler), Devices: pods, Events: pods}))
	tb.Cleanup(hooks.Wait)
	return &fixture{pods, hooks, metrics}
}

// known returns the IDs of the sandboxes that the hooks track.
func (h *Hooks) known() []string {
	h.sandboxes.mu.Lock()
	defer h.sandboxes.mu.Unlock()
	var ids []string
	for id := range h.sandboxes.byID {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

func newSandbox(pod, id string) *api.PodSandbox {
	return &api.PodSandbox{
		Id: id, Uid: pod, Name: pod, Namespace: "default",
		Linux: &api.LinuxPodSandbox{Namespaces: []*api.LinuxNamespace{{Type: "ipc", Path: "/ipc"}, {Type: "network", Path: "/run/netns/" + id}}},
	}
}
