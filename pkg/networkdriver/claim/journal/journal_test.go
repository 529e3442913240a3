// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package journal

import (
	"encoding/json"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

type fakeDevice struct {
	types.Device
	pad string
}

func (d fakeDevice) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"pad": d.pad})
}

func row(name string) *tables.DRAAllocation {
	return &tables.DRAAllocation{
		DeviceName: name, Manager: types.DeviceManagerTypeSRIOV, PreparedDevice: fakeDevice{}, Pool: "pool", PodUID: "pod-uid", ClaimUID: "claim-uid",
		Config: types.DeviceConfig{PodIfName: "net1", Vlan: new(7)}, ClaimNamespace: "default", ClaimName: "claim", PodName: "pod", Request: "net",
	}
}

func open(t testing.TB, dir, boot string, log *slog.Logger) *Journal {
	db := statedb.New()
	table, err := NewTable(db)
	require.NoError(t, err)
	j := New(Params{Logger: log, DB: db, Table: table, Dir: dir, BootID: boot, NodeName: "node", DriverName: "driver"})
	require.NoError(t, j.Open())
	return j
}

func TestJournal(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "journal")
	log := slog.New(slog.DiscardHandler)
	j := open(t, dir, "boot", log)
	require.Empty(t, j.Entries())
	require.NoError(t, j.Save(row("a"), false))
	require.NoError(t, j.Save(row("a"), true))
	require.NoError(t, j.Save(row("b"), false))

	again := open(t, dir, "boot", log)
	require.Equal(t, j.ID(), again.ID())
	require.Equal(t, j.Entries(), again.Entries(), "the table mirrors the directory")
	a := again.Entries()[0]
	require.True(t, a.Committed)
	require.Equal(t, row("a"), a.Row(fakeDevice{}))
	require.Equal(t, []string{"a", "sr-iov", "pool", "default/claim", "default/pod", "true", ""}, a.TableRow())
	require.Len(t, a.TableHeader(), len(a.TableRow()))

	driven := row("c").With(func(r *tables.DRAAllocation) {
		r.Config = types.DeviceConfig{Driver: v2alpha1.DriverVFIO}
		r.PodClaim = "nets"
	})
	require.NoError(t, j.Save(driven, true))
	require.Equal(t, driven, open(t, dir, "boot", log).Entries()[2].Row(fakeDevice{}))
	require.NoError(t, j.Remove(driven))

	other := row("a").With(func(r *tables.DRAAllocation) { r.ClaimUID = "other" })
	require.NoError(t, again.Remove(other))
	require.Len(t, again.Entries(), 2, "another claim's entry stays")
	require.NoError(t, again.Remove(row("a")))
	require.NoError(t, again.Remove(row("a")))
	require.Len(t, again.Entries(), 1)
	require.NoFileExists(t, filepath.Join(dir, "a.json"))

	require.Empty(t, open(t, dir, "next boot", log).Entries())
	require.NoFileExists(t, filepath.Join(dir, "b.json"))
}

// An unreadable entry quarantines its device, and the file stays until an administrator or a claim status record
// replaces it.
func TestBrokenEntries(t *testing.T) {
	dir := t.TempDir()
	j := open(t, dir, "boot", slog.New(slog.DiscardHandler))
	for _, name := range []string{"good", "other"} {
		require.NoError(t, j.Save(row(name), true))
	}
	write := func(name, content string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	valid, err := os.ReadFile(filepath.Join(dir, "good.json"))
	require.NoError(t, err)
	write("torn.json", string(valid[:40]))
	write("empty.json", "")
	write("renamed.json", string(valid))
	write("more.json", string(valid)+"x")
	write("field.json", strings.Replace(string(valid), `"name":"good"`, `"name":"field","x":1`, 1))
	write("version.json", strings.NewReplacer(`"name":"good"`, `"name":"version"`, `"version":1`, `"version":2`).Replace(string(valid)))
	write("vlan.json", strings.NewReplacer(`"name":"good"`, `"name":"vlan"`, `"vlan":7`, `"vlan":4095`).Replace(string(valid)))
	write("huge.json", strings.Repeat(" ", maxSize)+string(valid))
	require.NoError(t, os.Symlink(filepath.Join(dir, "good.json"), filepath.Join(dir, "link.json")))
	require.NoError(t, unix.Mkfifo(filepath.Join(dir, "fifo.json"), 0o600))
	// These files are not entries.
	write(".good.json.tmp", "{")
	write("README", "x")
	write("UPPER.json", "x")

	log := &testenv.LogBuffer{}
	j = open(t, dir, "boot", slog.New(slog.NewTextHandler(log, nil)))
	quarantined := map[string]string{}
	for _, e := range j.Entries() {
		quarantined[e.Name] = e.Quarantine
	}
	require.Len(t, quarantined, 12)
	for name, reason := range quarantined {
		if name == "good" || name == "other" {
			require.Empty(t, reason)
			continue
		}
		require.Contains(t, reason, name+".json cannot be read")
	}
	require.Equal(t, 10, log.Count("Device is quarantined"))
	require.Contains(t, quarantined["version"], "version: 2 is not supported")
	require.Contains(t, quarantined["vlan"], "config.vlan: 4095 is not in 0..4094")
	require.Contains(t, quarantined["link"], "symbolic link")

	require.NoError(t, j.Save(row("torn"), true), "the entry is rewritten from a claim status record")
	require.Empty(t, open(t, dir, "boot", j.Logger).find("torn").Quarantine)
}

func (j *Journal) find(name string) *Entry {
	e, _, _ := j.Table.Get(j.DB.ReadTxn(), ByName(name))
	return e
}

func TestRefusedEntries(t *testing.T) {
	dir := t.TempDir()
	j := open(t, dir, "boot", slog.New(slog.DiscardHandler))
	huge := row("a").With(func(r *tables.DRAAllocation) { r.PreparedDevice = fakeDevice{pad: strings.Repeat("x", maxSize)} })
	require.ErrorContains(t, j.Save(huge, true), "at most 65536 are allowed")
	require.ErrorContains(t, j.Save(row("../a"), true), "is not a valid device name")
	require.NoError(t, os.Mkdir(filepath.Join(dir, ".a.json.tmp"), 0o700))
	require.ErrorContains(t, j.Save(row("a"), true), "make sure that there is space")
	require.Empty(t, j.Entries())

	require.NoError(t, os.Chmod(dir, 0o777))
	require.ErrorContains(t, j.Open(), "nobody else may write to")
}

func TestPendingRenames(t *testing.T) {
	dir := t.TempDir()
	log := &testenv.LogBuffer{}
	j := open(t, dir, "boot", slog.New(slog.NewTextHandler(log, nil)))
	a := links.PendingRename{Device: "a", Link: nic.PCI("0000:03:00.1"), Name: "ens1f0v0",
		AltNames: []string{"enp3s0f0v0"}}
	b := links.PendingRename{Device: "b", Link: nic.PCI("0000:03:00.2"), Name: "ens1f0v1", Done: true}
	require.NoError(t, j.SavePendingRename(a))
	require.NoError(t, j.SavePendingRename(b))
	renames, err := j.PendingRenames()
	require.NoError(t, err)
	require.Equal(t, []links.PendingRename{a, b}, renames)
	require.Empty(t, open(t, dir, "boot", j.Logger).Entries(), "no entries")
	for _, bad := range []links.PendingRename{{}, {Device: "../a", Link: a.Link, Name: "x"}, {Device: "a", Name: "x"}, {Device: "a", Link: a.Link, Name: "a/b"}} {
		require.Error(t, j.SavePendingRename(bad))
	}

	require.NoError(t, os.WriteFile(filepath.Join(dir, "a.names"), []byte("{"), 0o600))
	require.NoError(t, os.Rename(filepath.Join(dir, "b.names"), filepath.Join(dir, "c.names")))
	renames, err = j.PendingRenames()
	require.NoError(t, err)
	require.Empty(t, renames)
	require.Equal(t, 2, log.Count("Cannot read the pending-rename file"))

	require.NoError(t, j.SavePendingRename(a))
	next := open(t, dir, "next boot", j.Logger)
	renames, err = next.PendingRenames()
	require.NoError(t, err)
	require.Empty(t, renames)
	require.NoFileExists(t, filepath.Join(dir, "a.names"))
}

func FuzzDecodeRename(f *testing.F) {
	rename := links.PendingRename{Device: "a", Link: nic.PCI("0000:03:00.1"), Name: "eth1",
		AltNames: []string{"enp3s0"}}
	valid, err := json.Marshal(renameFile{version, "boot", rename})
	require.NoError(f, err)
	f.Add(valid)
	f.Add([]byte(`{"version":1,"debt":{"device":"a"}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		o, err := decodeRename(data)
		if err != nil {
			return
		}
		require.NoError(t, nic.ValidateName(o.Rename.Name), "the kernel accepts the name")
		again, err := json.Marshal(o)
		require.NoError(t, err)
		same, err := decodeRename(again)
		require.NoError(t, err, "what was decoded can be written")
		require.Equal(t, o.Rename.Link, same.Rename.Link)
	})
}

func FuzzDecode(f *testing.F) {
	dir := f.TempDir()
	require.NoError(f, open(f, dir, "boot", slog.New(slog.DiscardHandler)).Save(row("a"), true))
	valid, err := os.ReadFile(filepath.Join(dir, "a.json"))
	require.NoError(f, err)
	f.Add(valid)
	f.Add([]byte(`{"version":1,"name":"a"}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		e, err := decode(data)
		if err != nil {
			return
		}
		again, err := json.Marshal(e)
		require.NoError(t, err)
		decoded, err := decode(again)
		require.NoError(t, err, "what was decoded can be written")
		require.Equal(t, e.Claim(), decoded.Claim())
		require.Equal(t, e.Config, decoded.Config)
	})
}

// The last NodeConfig is available to the next agent, is readable only by its owner, and is removed when there is no
// NodeConfig.
func TestLastConfig(t *testing.T) {
	dir := t.TempDir()
	j := open(t, dir, "boot", slog.New(slog.DiscardHandler))
	last, err := j.LastConfig()
	require.NoError(t, err)
	require.Nil(t, last)
	require.NoError(t, j.SaveConfig(nil, nil, nil))

	config := &v2alpha1.CiliumNetworkDriverNodeConfig{
		ObjectMeta: metav1.ObjectMeta{Name: j.NodeName, UID: "uid", Generation: 3, ManagedFields: []metav1.ManagedFieldsEntry{{Manager: "m"}}},
		Spec:       v2alpha1.CiliumNetworkDriverNodeConfigSpec{DriverName: "d.example"},
		Status:     v2alpha1.CiliumNetworkDriverNodeConfigStatus{ObservedGeneration: 3},
	}
	addresses := []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")}
	require.NoError(t, j.SaveConfig(config, addresses, nil))
	j = open(t, dir, "boot", slog.New(slog.DiscardHandler))
	require.Empty(t, j.Entries(), "the config file is not an entry")
	last, err = j.LastConfig()
	require.NoError(t, err)
	require.Equal(t, &LastConfig{Version: version, Addresses: addresses, Config: &v2alpha1.CiliumNetworkDriverNodeConfig{
		ObjectMeta: metav1.ObjectMeta{Name: j.NodeName, UID: "uid", Generation: 3}, Spec: config.Spec,
	}}, last)
	path := filepath.Join(dir, "config")
	info, err := os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())

	for content, message := range map[string]string{
		`{`: "unexpected end", `{"version":2}`: "version: 2 is not supported", `{"version":1}`: "config: does not belong to node",
		`{"version":1,"config":{"metadata":{"name":"other"}}}`: "config: does not belong to node",
	} {
		require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
		_, err = j.LastConfig()
		require.ErrorContains(t, err, message)
	}
	require.NoError(t, j.SaveConfig(nil, nil, nil))
	require.NoFileExists(t, path)
	require.NoError(t, os.Mkdir(path, 0o700))
	require.ErrorContains(t, j.SaveConfig(config, nil, nil), "make sure that there is space")
}
