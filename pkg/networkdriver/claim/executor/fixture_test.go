// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// fakeDevice is a device that only knows its identity.
type fakeDevice struct {
	Name string
	ID   nic.Identity
	// Of is the parent device, if this is a share.
	Of string
}

func (d fakeDevice) Info() device.Info {
	return device.Info{Name: d.Name, KernelIfName: d.Name, ShareOf: cmp.Or(d.Of, d.Name)}
}

func (d fakeDevice) Remember(context.Context, types.DeviceConfig) (types.Device, error) {
	return d, nil
}
func (d fakeDevice) Exposure(types.DeviceConfig) (types.Exposure, error) {
	return types.Exposure{}, nil
}
func (d fakeDevice) Rebind(context.Context, device.RebindOptions) error { return errors.ErrUnsupported }
func (d fakeDevice) Encode(device.Store) ([]byte, error)                { return d.MarshalJSON() }

func (d fakeDevice) MarshalJSON() ([]byte, error) { return json.Marshal(d.Name) }
func (d fakeDevice) IfName() string               { return d.Name }
func (d fakeDevice) KernelIfName() string         { return d.Name }
func (d fakeDevice) Link() nic.Identity           { return d.ID }
func (d fakeDevice) HostState() nic.State         { return nic.State{Name: d.Name} }
func (d fakeDevice) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	return nil
}
func (d fakeDevice) Match(*v2alpha1.CiliumNetworkDriverDeviceFilter) bool { return true }
func (d fakeDevice) Validate(types.DeviceConfig) error                    { return nil }
func (d fakeDevice) Merge(types.Device) types.Device                      { return d }

func (d fakeDevice) Setup(context.Context, types.DeviceConfig) (types.Device, error) {
	return nil, errors.New("the executor must not call this directly")
}
func (d fakeDevice) Free(context.Context, types.DeviceConfig) error {
	return errors.New("the executor must not call this directly")
}

// fakeNode is a kernel with one link for each device. The path of the host network namespace is "". It also stores the
// claims' status.
type fakeNode struct {
	fakenode.Node
	// detachedFrom is the path that the last successful Detach got.
	detachedFrom string

	write func() statedb.WriteTxn
	// claims lists the claims with prepared devices.
	claims func() []kubetypes.UID

	mu        sync.Mutex // guards the fields below
	place     map[nic.Identity]string
	made      int             // how often VFs were recreated
	gone      map[string]bool // namespaces that are no longer there
	calls     []string
	fail      map[string]error // by call
	block     map[string]chan struct{}
	statuses  map[kubetypes.UID][]string // devices by claim
	withdrawn []tables.ClaimRef
	events    []string
	gates     map[kubetypes.UID]string // sandbox and requests by claim
	opened    cdi.Gate                 // the last one
	described map[kubetypes.UID]string // by claim, the sandboxes in its metadata file
	keeps     bool                     // whether the metadata of a previous run is adopted
	journaled map[string]bool          // by device, whether its journal entry is committed
	marked    []kubetypes.UID          // claims that need to be prepared again
	returned  []string                 // the owners of released addresses
	// notedIndex is the link's index in the last journal entry.
	notedIndex int
	now        time.Time
	// unheld lists the claims that no pod has reserved. reads counts the reads of claims, and duringRead runs in each.
	unheld     map[kubetypes.UID]bool
	reads      int
	duringRead func()
	// afterCheck runs after each drift check.
	afterCheck func()
}

var errNone = errors.New("the pod runs on the host network")

// enter records the call and returns its injected error. A blocked call ignores its context, as a netlink call does.
// enter hangs if the caller holds a write transaction on the table.
func (w *fakeNode) enter(call string) error {
	w.write().Abort()
	w.mu.Lock()
	w.calls = append(w.calls, call)
	err := w.fail[call]
	block := w.block[call]
	w.mu.Unlock()
	if block != nil {
		<-block
	}
	return err
}

func (w *fakeNode) where(id nic.Identity) (string, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ns, ok := w.place[id]
	return ns, ok
}

func (w *fakeNode) put(id nic.Identity, netns string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.place[id] = netns
}

func (w *fakeNode) end(id nic.Identity) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.place, id)
}

func (w *fakeNode) seen(call string) func() bool {
	return func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return slices.Contains(w.calls, call)
	}
}

func (w *fakeNode) takeCalls() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	calls := w.calls
	w.calls = nil
	return testenv.SortRuns(calls, "setup ")
}

// hold makes the call wait until the returned function is called.
func (w *fakeNode) hold(call string) (release func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := make(chan struct{})
	w.block[call] = c
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.block, call)
		close(c)
	}
}

func (w *fakeNode) HostIndex(_ context.Context, dev types.Device) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if at, ok := w.place[dev.Link()]; !ok || at != "" {
		return 0, nil
	}
	return 10 + w.made, nil
}

func (w *fakeNode) Attach(_ context.Context, netns string, dev types.Device, link int, config types.DeviceConfig, _ func()) (*types.Attachment, error) {
	if err := w.enter("attach " + dev.IfName()); err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	at, ok := w.place[dev.Link()]
	switch {
	case !ok:
		return nil, links.ErrLinkGone
	case at != "" && at != netns:
		return nil, links.ErrLinkGone
	case at == "" && dev.Link().Physical() && link != 10+w.made:
		return nil, links.ErrLinkReplaced
	}
	w.place[dev.Link()] = netns
	return &types.Attachment{IfName: config.PodIfName, IfIndex: 2, MAC: "02:00:00:00:00:01"}, nil
}

func (w *fakeNode) Detach(_ context.Context, netns string, dev types.Device) error {
	if err := w.enter("detach " + dev.IfName()); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.detachedFrom = netns
	if _, ok := w.place[dev.Link()]; !ok {
		return links.ErrLinkGone
	}
	w.place[dev.Link()] = ""
	return nil
}

func (w *fakeNode) Locate(_ context.Context, netns string, dev types.Device) (links.Location, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	at, ok := w.place[dev.Link()]
	switch {
	case w.fail["where "+dev.IfName()] != nil:
		return links.Location{}, w.fail["where "+dev.IfName()]
	case !ok:
		return links.Location{Why: "the device has no driver"}, nil
	case at == "":
		return links.Location{Place: links.OnHost}, nil
	case at == netns:
		return links.Location{Place: links.InPod, Attachment: &types.Attachment{IfName: "found0", IfIndex: 2}}, nil
	}
	return links.Location{Place: links.Elsewhere}, nil
}

func (w *fakeNode) HoldNetNS(netns string) (string, func()) { return "held " + netns, func() {} }

func (w *fakeNode) CheckNetNS(netns string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case netns == "":
		return errNone
	case w.gone[netns]:
		return errors.New("gone")
	}
	return nil
}

// Setup creates a link if the device has none, as for a virtual device.
func (w *fakeNode) Setup(_ context.Context, dev types.Device, _ types.DeviceConfig) (types.Device, error) {
	if err := w.enter("setup " + dev.IfName()); err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.fail, "check "+dev.IfName())
	if d, ok := dev.(driven); ok {
		d.node += "-again"
		return d, nil
	}
	d := dev.(fakeDevice)
	if _, ok := w.place[d.ID]; !ok {
		d.ID.Index += 100
		w.place[d.ID] = ""
	}
	return d, nil
}

// Rebind starts a driver rebind only if a failure is injected for it.
func (w *fakeNode) Rebind(_ context.Context, row *tables.DRAAllocation, beginRebind func(*tables.DRAAllocation, string) error) (*tables.DRAAllocation, error) {
	w.mu.Lock()
	err := w.fail["renew "+row.DeviceName]
	w.mu.Unlock()
	if err != nil {
		return nil, errors.Join(err, beginRebind(row.With(func(r *tables.DRAAllocation) { r.IndexBeforeRebind = 7 }), "test"))
	}
	return row, nil
}

// Free removes the link, and fails unless the link is on the host.
func (w *fakeNode) Free(ctx context.Context, dev types.Device, _ types.DeviceConfig) error {
	if err := w.enter("free " + dev.IfName()); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if at := w.place[dev.Link()]; at != "" {
		return errors.New("freed while it is in " + at)
	}
	delete(w.place, dev.Link())
	return nil
}

func (w *fakeNode) Apply(_ context.Context, claim tables.ClaimRef, rows []*tables.DRAAllocation) error {
	if err := w.enter("apply " + claim.Name); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.statuses[claim.UID] = nil
	for _, row := range rows {
		w.statuses[claim.UID] = append(w.statuses[claim.UID], row.DeviceName)
	}
	return nil
}

func (w *fakeNode) Withdraw(claim tables.ClaimRef) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.withdrawn = append(w.withdrawn, claim)
}

func (w *fakeNode) Now() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.now
}

func (w *fakeNode) WithTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, limit)
}

type fixture struct {
	tb    testing.TB
	db    *statedb.DB
	table statedb.RWTable[*tables.DRAAllocation]
	node  *fakeNode
	*Executor
}

func newFixture(tb testing.TB) *fixture {
	db := statedb.New()
	table, err := tables.NewAllocationTable(db)
	require.NoError(tb, err)
	node := &fakeNode{
		write:  func() statedb.WriteTxn { return db.WriteTxn(table) },
		claims: func() []kubetypes.UID { return claimsOf(statedb.Collect(table.All(db.ReadTxn()))) },
		place:  map[nic.Identity]string{}, gone: map[string]bool{}, fail: map[string]error{}, block: map[string]chan struct{}{},
		statuses: map[kubetypes.UID][]string{}, gates: map[kubetypes.UID]string{}, described: map[kubetypes.UID]string{}, journaled: map[string]bool{}, now: time.Unix(1, 0),
	}
	metrics, err := NewMetrics(prometheus.NewRegistry())
	require.NoError(tb, err)
	return &fixture{tb, db, table, node, New(slog.New(slog.DiscardHandler), db, table, dependenciesOf(node), metrics)}
}

// newRow returns a prepared device on the host. A device with a negative number has no link.
func (f *fixture) newRow(pod kubetypes.UID, name string, index int) (*tables.DRAAllocation, fakeDevice) {
	dev := fakeDevice{Name: name}
	if index >= 0 {
		dev.ID = nic.Identity{Kind: "dummy", Index: index}
		f.node.put(dev.ID, "")
	}
	return &tables.DRAAllocation{
		DeviceName: name, Manager: types.DeviceManagerTypeDummy, PreparedDevice: dev, Pool: "pool",
		PodUID: pod, ClaimUID: "claim-of-" + pod, ClaimNamespace: "default", ClaimName: "claim",
		PodName: string(pod), Request: "net", Config: types.DeviceConfig{PodIfName: "net-" + name},
	}, dev
}

// prepare inserts a prepared device into the table.
func (f *fixture) prepare(pod kubetypes.UID, name string, index int) fakeDevice {
	row, dev := f.newRow(pod, name, index)
	f.insert(row)
	return dev
}

func (f *fixture) insert(row *tables.DRAAllocation) { require.NoError(f.tb, f.update(put(row))) }

func (f *fixture) rows() []*tables.DRAAllocation { return statedb.Collect(f.table.All(f.db.ReadTxn())) }

// release releases the pod's claim.
func (f *fixture) release(ctx context.Context, pod kubetypes.UID) error {
	claim, err := f.Lock(ctx, "claim-of-"+pod)
	require.NoError(f.tb, err)
	defer claim.Unlock()
	return claim.Release(ctx)
}

func (f *fixture) row(name string) *tables.DRAAllocation {
	row, _, ok := f.table.Get(f.db.ReadTxn(), tables.AllocationByKey(tables.AllocationKey("pool", name)))
	require.True(f.tb, ok, "row of %s", name)
	return row
}

func (f *fixture) delete(name string) { require.NoError(f.tb, f.update(remove(f.row(name)))) }

// at asserts the actual and the recorded location of a device's link.
func (f *fixture) at(dev types.Device, netns, sandbox string) {
	f.tb.Helper()
	ns, ok := f.node.where(dev.Link())
	require.True(f.tb, ok, "link of %s exists", dev.IfName())
	require.Equal(f.tb, netns, ns, "namespace of %s", dev.IfName())
	row := f.row(dev.IfName())
	if sandbox == "" {
		require.Nil(f.tb, row.Attachment)
		return
	}
	require.NotNil(f.tb, row.Attachment)
	require.Equal(f.tb, sandbox, row.Attachment.SandboxID)
	require.Equal(f.tb, netns, row.Attachment.NetNS)
}

// newSandbox is a sandbox with a network namespace.
func newSandbox(pod kubetypes.UID, id string) types.Sandbox {
	return types.Sandbox{ID: id, PodUID: pod, PodNamespace: "default", PodName: string(pod), NetNS: "/run/netns/" + id}
}

// waited returns a channel that is closed after some ticks. Tests use it to check that something does not happen.
func waited(ticks int) <-chan time.Time { return time.After(time.Duration(ticks) * tick) }

func (w *fakeNode) Release(_ context.Context, row *tables.DRAAllocation) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.returned = append(w.returned, row.DeviceName+" of "+string(row.ClaimUID))
}
func (w *fakeNode) ReleaseRetained(claim kubetypes.UID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.returned = append(w.returned, "left of "+string(claim))
}

// testNode is a fake that implements all dependencies.
type testNode interface {
	Links
	Devices
	Journal
	Addresses
	StatusWriter
	ClaimReader
	Gate
	types.Events
	Clock
	Update(rows []*tables.DRAAllocation) error
	RemoveMetadata(claim tables.ClaimRef)
	RemoveOtherMetadata(claims []tables.ClaimRef)
	RestoreSpecs()
}

// metadataOf separates the metadata's Remove from the journal's, which testNode implements under the same name.
type metadataOf struct{ testNode }

func (m metadataOf) Remove(claim tables.ClaimRef)          { m.RemoveMetadata(claim) }
func (m metadataOf) RemoveOthers(claims []tables.ClaimRef) { m.RemoveOtherMetadata(claims) }

func dependenciesOf(n testNode) Dependencies {
	return fakenode.Complete(Dependencies{
		Links: n, Devices: n, Journal: n, Addresses: n, Status: n, Claims: n, Gate: n, Metadata: metadataOf{n},
		Events: n, Clock: n,
	})
}

// scanAndRepair scans for drift and repairs it at once, without the work queue. Errors are recorded on the devices.
func (e *Executor) scanAndRepair(ctx context.Context, sandboxesOf func(kubetypes.UID) []types.Sandbox) {
	for _, row := range e.ScanForDrift(ctx) {
		_ = e.RepairPod(ctx, row.PodUID, sandboxesOf)
	}
}

// retryReleases makes one attempt for every claim with a Releasing device, and returns how many attempts failed.
func (e *Executor) retryReleases(ctx context.Context, sandboxesOf SandboxesOf) (failed int) {
	rows, _ := e.Rows()
	for _, claim := range claimsOf(slices.DeleteFunc(rows, func(r *tables.DRAAllocation) bool { return !r.State.Releasing() })) {
		if e.RetryRelease(ctx, claim, sandboxesOf) != nil {
			failed++
		}
	}
	return failed
}
