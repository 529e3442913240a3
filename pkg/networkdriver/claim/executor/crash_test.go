// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/drift"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// crashNode is the state that survives a crash of the agent: each VF's VLAN and network namespace.
type crashNode struct {
	vlan  map[string]int
	place map[string]string
	dir   string
	// calls counts down to the crash, which happens before or after the last call takes effect.
	calls int
	after bool
	// lost is true if the API server stores writes but its responses are lost.
	lost bool
	// killed is true from the end of the agent, after which its calls have no effect.
	killed bool
	mu     sync.Mutex // guards the node during a call
}

// step runs the effect of a call, unless the agent is killed first.
func (n *crashNode) step(effect func() error) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.killed {
		return errKilled
	}
	n.calls--
	if n.calls != 0 {
		return effect()
	}
	n.killed = true
	if n.after {
		_ = effect()
	}
	return errKilled
}

// vf is a device that remembers its original VLAN.
type vf struct {
	fakeDevice
	Original *int
}

func (d vf) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"name": d.Name, "original": d.Original})
}

func (d vf) Encode(device.Store) ([]byte, error) { return d.MarshalJSON() }

func restoreVF(data []byte) (types.Device, error) {
	var d struct {
		Name     string
		Original *int
	}
	if err := json.Unmarshal(data, &d); err != nil {
		return nil, err
	}
	if d.Original == nil {
		return nil, errors.New("was not set up")
	}
	return newVF(d.Name, d.Original), nil
}

func newVF(name string, original *int) vf {
	return vf{fakeDevice{Name: name, ID: nic.PCI(name)}, original}
}

// agentRun implements the executor's dependencies for one run of the agent.
type agentRun struct {
	fakenode.Node
	*crashNode
	*journal.Journal
}

func (l agentRun) Attach(_ context.Context, netns string, dev types.Device, _ int, config types.DeviceConfig, _ func()) (*types.Attachment, error) {
	return &types.Attachment{IfName: config.PodIfName}, l.step(func() error { l.place[dev.IfName()] = netns; return nil })
}

func (l agentRun) Detach(_ context.Context, _ string, dev types.Device) error {
	return l.step(func() error { l.place[dev.IfName()] = ""; return nil })
}

func (l agentRun) Locate(_ context.Context, netns string, dev types.Device) (links.Location, error) {
	if l.place[dev.IfName()] == netns {
		return links.Location{Place: links.InPod, Attachment: &types.Attachment{}}, nil
	}
	return links.Location{Place: links.OnHost}, nil
}

func (l agentRun) Check(_ context.Context, rows []*tables.DRAAllocation) []error {
	return make([]error, len(rows))
}

func (l agentRun) Examine(ctx context.Context, rows []*tables.DRAAllocation) []drift.Finding {
	return examineBy(ctx, l, rows)
}

func (l agentRun) Update([]*tables.DRAAllocation) error  { return nil }
func (l agentRun) RemoveMetadata(tables.ClaimRef)        {}
func (l agentRun) RestoreSpecs()                         {}
func (l agentRun) RemoveOtherMetadata([]tables.ClaimRef) {}

func (l agentRun) Remember(_ context.Context, dev types.Device, _ types.DeviceConfig) (types.Device, error) {
	l.crashNode.mu.Lock()
	defer l.crashNode.mu.Unlock()
	d := dev.(vf)
	if d.Original == nil {
		d.Original = new(l.vlan[d.Name])
	}
	return d, nil
}

func (l agentRun) Setup(ctx context.Context, dev types.Device, config types.DeviceConfig) (types.Device, error) {
	dev, _ = l.Remember(ctx, dev, config)
	return dev, l.step(func() error { l.vlan[dev.IfName()] = config.VLAN(); return nil })
}

func (l agentRun) Free(_ context.Context, dev types.Device, _ types.DeviceConfig) error {
	return l.step(func() error {
		if at := l.place[dev.IfName()]; at != "" {
			return fmt.Errorf("freed while it is in %s", at)
		}
		l.vlan[dev.IfName()] = *dev.(vf).Original
		return nil
	})
}

func (l agentRun) Save(row *tables.DRAAllocation, committed bool) error {
	return l.step(func() error { return l.Journal.Save(row, committed) })
}

func (l agentRun) Remove(row *tables.DRAAllocation) error {
	return l.step(func() error { return l.Journal.Remove(row) })
}

func (l agentRun) Apply(context.Context, tables.ClaimRef, []*tables.DRAAllocation) error {
	return l.step(func() error {
		if l.lost {
			return errors.New("lost")
		}
		return nil
	})
}
func (l agentRun) Withdraw(tables.ClaimRef) {}
func (l agentRun) Now() time.Time           { return time.Unix(1, 0) }
func (l agentRun) WithTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, limit)
}

// start simulates a start of the agent: it returns a new executor with the devices in the journal. The listed claims
// are still reserved for their pods.
func (n *crashNode) start(t *testing.T, reserved ...kubetypes.UID) *Executor {
	db := statedb.New()
	allocations, err := tables.NewAllocationTable(db)
	require.NoError(t, err)
	entries, err := journal.NewTable(db)
	require.NoError(t, err)
	log := slog.New(slog.DiscardHandler)
	j := journal.New(journal.Params{Logger: log, DB: db, Table: entries, Dir: n.dir, BootID: "boot", DriverName: "d", NodeName: "n"})
	require.NoError(t, j.Open())
	metrics, err := NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	exec := New(log, db, allocations, dependenciesOf(agentRun{crashNode: n, Journal: j}), metrics)
	var rows []*tables.DRAAllocation
	for _, e := range j.Entries() {
		require.Empty(t, e.Quarantine)
		dev, err := restoreVF(e.Device)
		require.NoError(t, err, "an entry can be undone")
		row := e.Row(dev)
		if !e.Committed || !slices.Contains(reserved, e.ClaimUID) {
			row.Advance(tables.BeginRelease)
		}
		rows = append(rows, row)
	}
	require.NoError(t, exec.Restore(rows))
	require.Zero(t, exec.retryReleases(t.Context(), none))
	return exec
}

// The agent is killed at each call, before and after the call's effect, while it prepares, attaches and releases two
// devices, or rolls back. When the claim is gone, leftover devices return to the host with their original VLAN. When
// the claim still belongs to its pod, the recorded state matches whether the devices are set up.
func TestKilledAtEachCall(t *testing.T) {
	for _, lost := range []bool{false, true} {
		for _, gone := range []bool{true, false} {
			for _, after := range []bool{false, true} {
				kills := 0
				for killOneAtATime(t, kills+1, after, lost, gone) {
					kills++
				}
				require.Greater(t, kills, 10)
			}
		}
	}
}

func killOneAtATime(t *testing.T, call int, after, lost, gone bool) (killed bool) {
	const claimVLAN = 1001
	name := fmt.Sprintf("call %d, after its effect: %v, answer lost: %v, claim gone: %v", call, after, lost, gone)
	found := map[string]int{"a": 7, "b": 0}
	node := &crashNode{
		vlan: maps.Clone(found), place: map[string]string{"a": "", "b": ""}, dir: t.TempDir(),
		calls: call, after: after, lost: lost,
	}
	if !node.live(t, node.start(t, ref.UID), claimVLAN) {
		return false
	}
	node.calls = 0
	node.lost = false
	node.killed = false
	if gone {
		exec := node.start(t)
		require.Empty(t, exec.deps.Journal.(agentRun).Entries(), name)
		require.Equal(t, found, node.vlan, name)
		require.Equal(t, map[string]string{"a": "", "b": ""}, node.place, name)
		return true
	}
	exec := node.start(t, ref.UID)
	claim, err := exec.Lock(t.Context(), ref.UID)
	require.NoError(t, err)
	defer claim.Unlock()
	set := map[string]bool{}
	for _, row := range claim.Rows() {
		require.Equal(t, claimVLAN, node.vlan[row.DeviceName], "%s: device %s has a row", name, row.DeviceName)
		set[row.DeviceName] = true
	}
	for device, vlan := range found {
		if !set[device] {
			require.Equal(t, vlan, node.vlan[device], "%s: device %s has no row", name, device)
		}
	}
	require.NoError(t, claim.Release(t.Context()), name)
	require.Equal(t, found, node.vlan, name)
	require.Empty(t, exec.deps.Journal.(agentRun).Entries(), name)
	return true
}

// live prepares, attaches and releases the devices, and reports whether the agent crashed.
func (n *crashNode) live(t *testing.T, exec *Executor, vlan int) (killed bool) {
	var plan tables.Plan
	plan.Claim = ref
	for _, name := range []string{"a", "b"} {
		plan.SetUp = append(plan.SetUp, &tables.DRAAllocation{
			DeviceName: name, Manager: types.DeviceManagerTypeSRIOV, PreparedDevice: newVF(name, nil), Pool: "pool",
			PodUID: "pod", ClaimUID: ref.UID, ClaimNamespace: ref.Namespace, ClaimName: ref.Name, PodName: "pod", Request: "net",
			Config: types.DeviceConfig{PodIfName: "net-" + name, Vlan: new(vlan)},
		})
	}
	claim, err := exec.Lock(t.Context(), ref.UID)
	require.NoError(t, err)
	err = claim.Prepare(t.Context(), plan)
	claim.Unlock()
	if err == nil {
		err = exec.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{})
	}
	if err == nil {
		claim, err = exec.Lock(t.Context(), ref.UID)
		require.NoError(t, err)
		err = claim.Release(t.Context())
		claim.Unlock()
	}
	switch {
	case n.killed:
	case n.lost:
		require.ErrorContains(t, err, "lost")
	default:
		require.NoError(t, err)
	}
	return n.killed
}
