// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package metadata

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	metadataapi "k8s.io/dynamic-resource-allocation/api/metadata"
	"k8s.io/dynamic-resource-allocation/devicemetadata"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"
	"tags.cncf.io/container-device-interface/pkg/cdi"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

const (
	testDriver = "networkdriver.cilium.io"
	testNode   = "node1"
)

// fakeDevice is a fake device with fixed attributes.
type fakeDevice struct {
	types.Device // nil: no other method is called
	attrs        map[resourceapi.QualifiedName]resourceapi.DeviceAttribute
}

func (d fakeDevice) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute { return d.attrs }
func (d fakeDevice) HostState() nic.State                                             { return nic.State{MTU: 1500} }
func (d fakeDevice) Match(*v2alpha1.CiliumNetworkDriverDeviceFilter) bool             { return true }

type fixture struct {
	*Files
	t              *testing.T
	devices        statedb.RWTable[*tables.DRADevice]
	allocations    statedb.RWTable[*tables.DRAAllocation]
	needsReprepare []tables.ClaimRef
}

func newFixture(t *testing.T) *fixture {
	dir := t.TempDir()
	db := statedb.New()
	devices, err := tables.NewDeviceTable(db)
	require.NoError(t, err)
	allocations, err := tables.NewAllocationTable(db)
	require.NoError(t, err)
	f := &fixture{t: t, devices: devices, allocations: allocations}
	f.Files = New(fakenode.Complete(Params{
		Logger: slog.New(slog.DiscardHandler), Driver: testDriver, Node: testNode,
		PluginDir: filepath.Join(dir, "plugin"), CDIDir: filepath.Join(dir, "cdi"), Client: fake.NewClientset(),
		DB: db, Devices: devices, Allocations: allocations, ClaimsToReprepare: func() []tables.ClaimRef { return f.needsReprepare },
		Attributes: func(string) pools.Attributes { return pools.Attributes{"example.com/rack": "r7"} },
		Governing:  fakenode.OwnPool, GateOpened: func(kubetypes.UID, string) bool { return true },
	}))
	f.publish("vf1")
	f.publish("vf2")
	return f
}

func text(s string) resourceapi.DeviceAttribute  { return resourceapi.DeviceAttribute{StringValue: &s} }
func number(n int64) resourceapi.DeviceAttribute { return resourceapi.DeviceAttribute{IntValue: &n} }

func (f *fixture) publish(name string) {
	txn := f.DB.WriteTxn(f.devices)
	_, _, err := f.devices.Insert(txn, &tables.DRADevice{Name: name, Manager: types.DeviceManagerTypeSRIOV, Dev: fakeDevice{
		attrs: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{"ifName": text(name), "mtu": number(1500)},
	}})
	require.NoError(f.t, err)
	txn.Commit()
}

func (f *fixture) unpublish(name string) {
	txn := f.DB.WriteTxn(f.devices)
	_, _, err := f.devices.Delete(txn, &tables.DRADevice{Name: name, Manager: types.DeviceManagerTypeSRIOV})
	require.NoError(f.t, err)
	txn.Commit()
}

// published returns the device's attributes in its ResourceSlice.
func published(name string) map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	return map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
		"ifName": text(name), "mtu": number(1500), "pool": text("fast"), "deviceManager": text("sr-iov"), "example.com/rack": text("r7"),
	}
}

// row adds a prepared device to the claim.
func (f *fixture) row(claim, uid, request, name string) *tables.DRAAllocation {
	vlan := 100
	return f.set(&tables.DRAAllocation{
		DeviceName: name, Manager: types.DeviceManagerTypeSRIOV, PreparedDevice: fakeDevice{}, Pool: "fast", PodUID: "pod",
		ClaimUID: kubetypes.UID(uid), ClaimNamespace: "default", ClaimName: claim, Request: request, Config: types.DeviceConfig{Vlan: &vlan},
	})
}

func (f *fixture) set(row *tables.DRAAllocation) *tables.DRAAllocation {
	txn := f.DB.WriteTxn(f.allocations)
	_, _, err := f.allocations.Insert(txn, row)
	require.NoError(f.t, err)
	txn.Commit()
	return row
}

func (f *fixture) free(rows ...*tables.DRAAllocation) {
	txn := f.DB.WriteTxn(f.allocations)
	for _, row := range rows {
		_, _, err := f.allocations.Delete(txn, row)
		require.NoError(f.t, err)
	}
	txn.Commit()
}

// attached is the row with its device in a sandbox.
func attached(row *tables.DRAAllocation) *tables.DRAAllocation {
	return row.With(func(r *tables.DRAAllocation) {
		r.Attachment = &types.Attachment{SandboxID: "s", IfName: "net1", MAC: "02:00:00:00:00:01", IPs: []string{"192.0.2.4/24", "192.0.2.4/24"}}
	})
}

// content decodes the metadata file of a request.
func (f *fixture) content(claim, request string) *metadataapi.DeviceMetadata {
	f.t.Helper()
	file, err := os.Open(f.pathOf(tables.ClaimRef{Namespace: "default", Name: claim}, request))
	require.NoError(f.t, err)
	defer file.Close()
	var m metadataapi.DeviceMetadata
	require.NoError(f.t, devicemetadata.DecodeMetadataFromStream(json.NewDecoder(file), &m))
	return &m
}

func TestAttributesAreThoseOfThePresentPool(t *testing.T) {
	f := newFixture(t)
	f.Governing = func(*tables.DRAAllocation) string { return "present" }
	f.Attributes = func(pool string) pools.Attributes {
		return map[string]pools.Attributes{"present": {"example.com/rack": "r8"}}[pool]
	}
	attributes := f.metadataOf(f.row("web-net", "uid-1", "lan", "vf1")).Attributes
	require.Equal(t, text("present"), attributes["pool"])
	require.Equal(t, text("r8"), attributes["example.com/rack"])
}

// TestFiles follows a claim's life. The file has the ResourceSlice attributes after Prepare, and also the settings in
// the pod after the attach, even if Prepare rewrites it. It is removed with the claim.
func TestFiles(t *testing.T) {
	f := newFixture(t)
	k := newKubelet(t, f)
	claim := k.claim("web-net", "uid-1")
	claim.Annotations = map[string]string{resourceapi.PodResourceClaimAnnotation: "net"}
	rows := []*tables.DRAAllocation{f.row("web-net", "uid-1", "lan", "vf1"), f.row("web-net", "uid-1", "wan/first", "vf2")}
	k.mustPrepare(claim)

	for request, name := range map[string]string{"lan": "vf1", "wan": "vf2"} {
		m := f.content("web-net", request)
		require.Equal(t, kubetypes.UID("uid-1"), m.UID)
		require.Equal(t, []metadataapi.Device{{Driver: testDriver, Pool: "node1/fast", Name: name, Attributes: published(name)}}, m.Requests[0].Devices)
	}
	require.Equal(t, "wan/first", f.content("web-net", "wan").Requests[0].Name)

	// The CDI device that kubelet got mounts the file at the path where programs look for it.
	cache, err := cdi.NewCache(cdi.WithAutoRefresh(false), cdi.WithSpecDirs(f.CDIDir))
	require.NoError(t, err)
	require.Empty(t, cache.GetErrors())
	mount := cache.GetDevice(k.ids("uid-1")[0]).ContainerEdits.Mounts[0]
	require.Equal(t, "/var/run/kubernetes.io/dra-device-attributes/resourceclaimtemplates/net/lan/networkdriver.cilium.io-metadata.json", mount.ContainerPath)
	require.FileExists(t, mount.HostPath)
	require.Equal(t, "web-net", f.content("web-net", "lan").Name)

	// The devices are attached, but the table is not updated yet.
	now := []*tables.DRAAllocation{attached(rows[0]), attached(rows[1])}
	prepared := f.content("web-net", "lan").Generation
	require.NoError(t, f.Update(now))
	require.Equal(t, prepared+1, f.content("web-net", "lan").Generation, "new content gets the next generation")
	full := published("vf1")
	full[AttributePodMTU], full[AttributeVLAN] = number(1500), number(100)
	want := []metadataapi.Device{{Driver: testDriver, Pool: "node1/fast", Name: "vf1", Attributes: full, NetworkData: &resourceapi.NetworkDeviceData{
		InterfaceName: "net1", HardwareAddress: "02:00:00:00:00:01", IPs: []string{"192.0.2.4/24"},
	}}}
	require.Equal(t, want, f.content("web-net", "lan").Requests[0].Devices)
	require.Equal(t, new("net"), f.content("web-net", "lan").PodClaimName)

	// The same update again does not rewrite the file.
	require.NoError(t, f.Update(now))
	require.Equal(t, prepared+1, f.content("web-net", "lan").Generation)

	// Kubelet restarts while the device is missing from the inventory.
	f.set(now[0])
	f.set(now[1])
	f.unpublish("vf1")
	k.mustPrepare(claim)
	require.Equal(t, want, f.content("web-net", "lan").Requests[0].Devices)

	// Kubelet unprepares the claim, first while the pod still has the devices, and then after their release.
	k.unprepare("web-net", "uid-1")
	require.Equal(t, want, f.content("web-net", "lan").Requests[0].Devices)
	f.free(rows...)
	k.unprepare("web-net", "uid-1")
	require.Empty(t, f.left())
}

// left lists all remaining files.
func (f *fixture) left() []string {
	var left []string
	for _, pattern := range []string{filepath.Join(f.PluginDir, metadataDir, "*"), filepath.Join(f.CDIDir, "*"), filepath.Join(f.CDIDir, ".*.tmp")} {
		found, err := filepath.Glob(pattern)
		require.NoError(f.t, err)
		left = append(left, found...)
	}
	copied, err := os.ReadDir(filepath.Join(f.PluginDir, backupDir))
	require.True(f.t, err == nil || errors.Is(err, fs.ErrNotExist))
	for _, c := range copied {
		require.Contains(f.t, left, filepath.Join(f.CDIDir, c.Name()), "a backup outlived its spec file")
	}
	return left
}

// Update succeeds for a claim that has no files, and does not touch the files of a newer claim with the same name.
func TestClaimWithoutFiles(t *testing.T) {
	f := newFixture(t)
	row := f.row("c", "uid-1", "net", "vf1")
	require.NoError(t, f.Update([]*tables.DRAAllocation{attached(row)}))
	require.Empty(t, f.left())

	f.free(row)
	k := newKubelet(t, f)
	f.row("c", "uid-2", "net", "vf2")
	k.mustPrepare(k.claim("c", "uid-2"))
	require.NoError(t, f.Update([]*tables.DRAAllocation{attached(row)}))
	require.Equal(t, "vf2", f.content("c", "net").Requests[0].Devices[0].Name)
	k.unprepare("c", "uid-1")
	f.Remove(tables.ClaimRef{Namespace: "default", Name: "c", UID: "uid-1"})
	require.Len(t, f.left(), 2, "kubelet unprepares the earlier claim late")
}

// Check reports why a claim's files could not be written, and the next Prepare writes them.
func TestFailedWrite(t *testing.T) {
	f := newFixture(t)
	k := newKubelet(t, f)
	claim := k.claim("c", "uid-1")
	row := f.row("c", "uid-1", "net", "vf1")
	for _, in := range []string{filepath.Join(f.PluginDir, metadataDir), f.CDIDir} {
		require.NoError(t, os.RemoveAll(in))
		require.NoError(t, os.MkdirAll(filepath.Dir(in), 0o755))
		require.NoError(t, os.WriteFile(in, nil, 0o644), "a file blocks the directory")
		k.prepare(claim)
		require.ErrorContains(t, f.Check(row.ClaimRef(), k.ids("uid-1")), "not a directory")
		require.NoError(t, os.Remove(in))
	}
	k.mustPrepare(claim)

	// Update returns the error of a later write, so that the attach can handle it.
	require.NoError(t, os.RemoveAll(filepath.Join(f.dirOf(row.ClaimRef()), "net")))
	require.NoError(t, os.WriteFile(filepath.Join(f.dirOf(row.ClaimRef()), "net"), nil, 0o644))
	require.ErrorContains(t, f.Update([]*tables.DRAAllocation{attached(row)}), "claim default/c, request net")
}

// RemoveOthers removes only what a killed agent left, including temporary files.
func TestRemoveOthers(t *testing.T) {
	f := newFixture(t)
	k := newKubelet(t, f)
	for i, uid := range []string{"uid-1", "uid-2", "uid-3"} {
		row := f.row("c"+uid, uid, "net", "vf1")
		k.mustPrepare(k.claim("c"+uid, uid))
		if i > 0 {
			f.free(row)
		}
		f.free()
	}
	kept := f.row("cuid-1", "uid-1", "net", "vf1")
	other := filepath.Join(f.CDIDir, "other.example.com_metadata_uid-9_net.json")
	gate := filepath.Join(f.CDIDir, testDriver+"-claim_uid-9.json")
	for _, path := range []string{other, gate, filepath.Join(f.CDIDir, "."+testDriver+"_metadata_uid-9_net.json.123.tmp")} {
		require.NoError(t, os.WriteFile(path, nil, 0o644))
	}
	require.NoError(t, os.MkdirAll(filepath.Join(f.PluginDir, metadataDir, "default_c9", "net"), 0o755))

	needsReprepare := tables.ClaimRef{Namespace: "default", Name: "cuid-2", UID: "uid-2"}
	f.RemoveOthers([]tables.ClaimRef{needsReprepare})
	require.ElementsMatch(t, []string{
		f.dirOf(kept.ClaimRef()), f.dirOf(needsReprepare), other, gate,
		f.specPrefix() + "uid-1_net.json", f.specPrefix() + "uid-2_net.json",
	}, f.left())

	// The claim that needed to be prepared again is deleted.
	f.Remove(needsReprepare)
	require.ElementsMatch(t, []string{f.dirOf(kept.ClaimRef()), other, gate, f.specPrefix() + "uid-1_net.json"}, f.left())
}

// The files stay until kubelet knows that the claim is unprepared, because its containers still mount them.
func TestClaimToReprepareKeepsFiles(t *testing.T) {
	f := newFixture(t)
	k := newKubelet(t, f)
	row := f.row("c", "uid-1", "net", "vf1")
	k.mustPrepare(k.claim("c", "uid-1"))
	f.needsReprepare = []tables.ClaimRef{row.ClaimRef()}
	f.free(row)
	k.unprepare("c", "uid-1")
	require.ElementsMatch(t, []string{f.dirOf(row.ClaimRef()), f.specPrefix() + "uid-1_net.json"}, f.left())
	f.needsReprepare = nil
	f.Remove(row.ClaimRef())
	require.Empty(t, f.left())
}

// Repair restores deleted or corrupted spec files, including those from a previous run of the agent, but not those of
// deleted claims.
func TestRepair(t *testing.T) {
	f := newFixture(t)
	k := newKubelet(t, f)
	row := f.row("c", "uid-1", "net", "vf1")
	k.mustPrepare(k.claim("c", "uid-1"))
	spec := f.specPrefix() + "uid-1_net.json"
	want, err := os.ReadFile(spec)
	require.NoError(t, err)
	broken := func(files *Files) {
		for _, path := range []string{spec, f.CDIDir} {
			require.NoError(t, os.RemoveAll(path))
			files.Repair()
			require.FileExists(t, spec, "after %s was removed", path)
		}
		require.NoError(t, os.WriteFile(spec, nil, 0o644))
		files.Repair()
		got, err := os.ReadFile(spec)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	broken(f.Files)
	// The files change while the agent is down.
	for _, whileDown := range []func(){
		func() {},
		func() { require.NoError(t, os.RemoveAll(f.CDIDir)) },
		func() { require.NoError(t, os.WriteFile(spec, nil, 0o644)) },
		func() {
			require.NoError(t, os.RemoveAll(filepath.Join(f.PluginDir, backupDir)), "an older agent writes no backups")
		},
	} {
		whileDown()
		next := New(f.Params)
		next.RestoreSpecs()
		got, err := os.ReadFile(spec)
		require.NoError(t, err)
		require.Equal(t, want, got)
		broken(next)
	}
	next := New(f.Params)
	next.RestoreSpecs()

	// Someone deletes the spec, and then the claim is deleted.
	f.free(row)
	require.NoError(t, os.Remove(spec))
	k.unprepare("c", "uid-1")
	next.Remove(row.ClaimRef())
	next.Repair()
	f.Repair()
	require.Empty(t, f.left())
}

// No files are written if the driver name is not a valid CDI vendor.
func TestNoVendor(t *testing.T) {
	f := newFixture(t)
	f.Driver = "4g.example.com"
	require.ErrorContains(t, f.Disabled(), "not a valid CDI vendor")
	require.Empty(t, f.Options())
	row := f.row("c", "uid-1", "net", "vf1")
	require.NoError(t, f.Update([]*tables.DRAAllocation{attached(row)}))
	require.NoError(t, f.Check(row.ClaimRef(), nil))
	devices := []kubeletplugin.Device{{PoolName: "node1/fast", DeviceName: "vf1"}}
	f.Complete("uid-1", devices)
	require.Nil(t, devices[0].Metadata)
}

// plugin answers kubelet as the driver does.
type plugin struct {
	kubeletplugin.DRAPlugin // nil: nothing else is called
	f                       *fixture
}

func (p plugin) PrepareResourceClaims(_ context.Context, claims []*resourceapi.ResourceClaim) (map[kubetypes.UID]kubeletplugin.PrepareResult, error) {
	results := map[kubetypes.UID]kubeletplugin.PrepareResult{}
	for _, claim := range claims {
		var devices []kubeletplugin.Device
		for row := range p.f.allocations.List(p.f.DB.ReadTxn(), tables.AllocationsByClaim(claim.UID)) {
			devices = append(devices, kubeletplugin.Device{Requests: []string{row.Request}, PoolName: "node1/" + row.Pool, DeviceName: row.DeviceName})
		}
		p.f.Complete(claim.UID, devices)
		results[claim.UID] = kubeletplugin.PrepareResult{Devices: devices}
	}
	return results, nil
}

func (p plugin) UnprepareResourceClaims(_ context.Context, claims []kubeletplugin.NamespacedObject) (map[kubetypes.UID]error, error) {
	results := map[kubetypes.UID]error{}
	for _, claim := range claims {
		results[claim.UID] = nil
	}
	return results, nil
}

func (p plugin) HandleError(_ context.Context, err error, msg string) {
	if !errors.Is(err, context.Canceled) {
		p.f.t.Errorf("%s: %v", msg, err)
	}
}

func objectMeta(name, uid string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: "default", Name: name, UID: kubetypes.UID(uid)}
}
