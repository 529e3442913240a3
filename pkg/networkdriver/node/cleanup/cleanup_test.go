// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cleanup

import (
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/kernel/linkmark"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface/vlanfilter"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const (
	driver     = "a.io"
	deviceName = "macvlan-left-over"
	entry      = "journal/" + deviceName + ".json"
)

// testNode is a network namespace and a directory in which an agent has prepared one subinterface.
type testNode struct {
	*testing.T
	params      Params
	netns, root string
	// original is the state before the agent ran.
	original state
	// link is the subinterface's name.
	link string
}

type state struct {
	files   []string
	network string
}

func newTestNode(t *testing.T) *testNode {
	netns := testenv.NetNS(t)
	root, err := os.MkdirTemp("", "node") // A test's own directory is too long for a socket.
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(root)) })
	n := &testNode{T: t, netns: netns, root: root}
	n.params = Params{
		Logger: slog.New(slog.NewTextHandler(t.Output(), nil)), DriverNames: []string{driver}, BootID: "boot",
		Kinds:       []device.Kind{subinterface.Macvlan(nil, nil), subinterface.Bridge(nil, nil)},
		NetManagers: netmanager.New(n.path("run")), Owners: ownership.NICs{Dir: nicowner.Dir(n.path("journal/nics"))},
		JournalDir: n.path("journal"), JournalBackupDir: n.path("backup"), JournalSubdirs: []string{"gates"},
		KubeletRootDir: n.path("kubelet"), CDISpecDir: n.path("cdi"),
		GateHookPath: n.path("opt/cilium-network-driver/networkdriver-hook"),
		Proc:         n.path("proc"), Sysfs: n.path("sys"), NetSysctls: "/proc/sys/net",
	}
	n.write("proc/1/cgroup", "0::/kubepods/podother-uid/container")
	for _, file := range []string{
		"cdi/b.io-claim_uid.json", "cdi/b.io_metadata_uid_net.json", "kubelet/plugins/b.io/dra.sock", "opt/other",
		"kubelet/plugins_registry/b.io-reg.sock", "run/udev/rules.d/90-other.rules",
		"run/systemd/network/10-nic.network",
	} {
		n.write(file, "another program's")
	}
	n.ip("link add name left index 77 type veth peer name switch", "link set left addrgenmode none",
		"link set left up", "link add name theirs link left type macvlan mode bridge", "link add name br0 type bridge",
		"route add 192.0.2.20 dev left table 100", "rule add to 192.0.2.20 table 100")
	n.original = n.state()
	n.leaveFiles()
	n.leaveDevice()
	path := fmt.Sprintf("%s%x", linkmark.NodeLinkPrefix, 77)
	n.ip("link add name "+path+" link left type macvlan mode bridge",
		"link set "+path+" addrgenmode none", "link set "+path+" up alias "+linkmark.AliasPrefix+"node",
		fmt.Sprint("route add 192.0.2.10 dev ", path, " table ", linkmark.NodeTable))
	return n
}

func (n *testNode) leaveFiles() {
	n.params.NetManagers.CoverLinks()
	n.params.NetManagers.CoverVFs([]string{"0000:03:10.0"})
	require.NoError(n, os.Mkdir(n.params.JournalDir, 0o700))
	gates := cdi.NewFiles(cdi.Params{Logger: n.params.Logger, Dir: n.params.CDISpecDir, Driver: driver,
		GateDir: n.path("journal/gates")})
	require.NoError(n, gates.OpenGate(cdi.Gate{Claim: "uid", Requests: []string{"net"}, Sandbox: "s", NetNS: n.netns}))
	_, err := n.params.Owners.Take("pci-0000:03:10.0", "0000-03-10-0")
	require.NoError(n, err)
	for _, file := range []string{
		"opt/cilium-network-driver/networkdriver-hook", "cdi/a.io_metadata_uid_net.json", "journal/gates/uid.json",
		"journal/config", "kubelet/plugins/a.io/dra.sock",
		"kubelet/plugins/a.io/dra-device-metadata/ns_c/net/metadata.json",
	} {
		n.write(file, "{}")
	}
}

// leaveDevice prepares a subinterface with the kind's own Setup.
func (n *testNode) leaveDevice() {
	agent := n.newAgent()
	agent.journal.DriverName = driver
	require.NoError(n, agent.journal.Open())
	dev, err := agent.managers[0].Decode([]byte(`{"name": "`+deviceName+`", "of": "macvlan-left",
		"mtu": 1500, "mac": "02:00:00:00:00:01",
		"on": {"parent": "left", "mode": "bridge"}}`), device.UncommittedJournal)
	require.NoError(n, err)
	dev, err = testenv.InNetNS(n.netns, func() (types.Device, error) {
		return dev.Setup(n.Context(), types.DeviceConfig{})
	})
	require.NoError(n, err)
	n.link = dev.KernelIfName()
	require.NoError(n, agent.journal.Save(&tables.DRAAllocation{
		DeviceName: deviceName, Manager: types.DeviceManagerTypeMacvlan, PreparedDevice: dev, Pool: "node/lan",
		ClaimNamespace: "tenant", ClaimName: "claim", ClaimUID: "uid", PodName: "app", PodUID: "app-uid",
	}, true))
}

func (n *testNode) newAgent() *nodeCleanup {
	agent, err := newNode(n.params)
	require.NoError(n, err)
	return agent
}

func (n *testNode) path(file string) string { return filepath.Join(n.root, file) }

func (n *testNode) write(file, content string) {
	require.NoError(n, os.MkdirAll(filepath.Dir(n.path(file)), 0o700))
	require.NoError(n, os.WriteFile(n.path(file), []byte(content), 0o600))
}

func (n *testNode) ip(commands ...string) string { return testenv.IP(n, n.netns, commands...) }

// state omits the lock files, which each run creates.
func (n *testNode) state() state {
	s := state{network: n.ip("link show", "route show table all", "rule show")}
	require.NoError(n, fs.WalkDir(os.DirFS(n.root), ".", func(path string, _ fs.DirEntry, err error) error {
		if !strings.HasSuffix(path, ".lock") {
			s.files = append(s.files, path)
		}
		return err
	}))
	return s
}

func (n *testNode) run() error {
	_, err := testenv.InNetNS(n.netns, func() (any, error) { return nil, Run(n.Context(), n.params) })
	return err
}

func (n *testNode) requireRefusal(message string) {
	n.Helper()
	before := n.state()
	require.ErrorContains(n, n.run(), message)
	require.Equal(n, before, n.state())
}

func (n *testNode) requireCleanup() {
	n.Helper()
	require.NoError(n, n.run())
	require.Equal(n, n.original, n.state())
}

func TestLeavesTheNodeAsItWas(t *testing.T) {
	n := newTestNode(t)
	require.Contains(t, n.state().network, n.link)
	ns, err := netnamespace.Open(n.netns)
	require.NoError(t, err)
	defer ns.Close()
	filter := vlanfilter.Filter{Kernel: &vlanfilter.Kernel{}, Name: "nd_vlan_macvlan", NS: ns, Index: 77}
	require.NoError(t, filter.Join(vlanfilter.UserOf("macvlan-left-unknown")))
	n.ip("link set "+n.link+" name net1", "link add name idle type bridge",
		"link set idle alias "+linkmark.AliasPrefix+"bridge")

	n.requireCleanup()
	users, err := filter.Users()
	require.NoError(t, err)
	require.Empty(t, users)
	n.requireCleanup()
}

func TestRestoresFromTheBackup(t *testing.T) {
	n := newTestNode(t)
	require.NoError(t, os.RemoveAll(n.params.JournalDir))
	n.requireCleanup()
}

func TestKeepsOthersFilesInItsDirectories(t *testing.T) {
	n := newTestNode(t)
	_, err := n.params.Owners.Claim("other", nicowner.Owner{Program: "amd-host-device"})
	require.NoError(t, err)
	written := []string{
		"journal/notes.txt", "backup/notes.txt", "opt/cilium-network-driver/other", "kubelet/plugins/a.io/other",
		"run/systemd/network/00-cilium-network-driver.network",
	}
	want := append(n.original.files, "journal", "journal/nics", "journal/nics/other.json", "backup",
		"opt/cilium-network-driver", "kubelet/plugins/a.io")
	for _, file := range written {
		n.write(file, "an administrator's")
	}
	require.NoError(t, n.run())
	require.ElementsMatch(t, slices.Concat(want, written), n.state().files)
}

func TestRefusesWhileAnAgentRuns(t *testing.T) {
	for _, dir := range []string{"journal", "backup"} {
		t.Run(dir, func(t *testing.T) {
			n := newTestNode(t)
			agent := n.newAgent().journal
			agent.Dir = n.path(dir)
			agent.Backup = ""
			unlock, err := agent.Lock(context.Background(), func(string) {})
			require.NoError(t, err)
			n.requireRefusal("an agent runs on this node, and holds the lock in " + n.path(dir))
			unlock()
			n.requireCleanup()
		})
	}
}

func TestRefusesWhileAnotherProgramIsTheDriver(t *testing.T) {
	n := newTestNode(t)
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: n.path("kubelet/plugins_registry/a.io-reg.sock")})
	require.NoError(t, err)
	n.requireRefusal("serves kubelet as the driver a.io")
	listener.SetUnlinkOnClose(false)
	require.NoError(t, listener.Close())
	n.requireCleanup()
}

func TestRefusesWhileAPodHasTheInterface(t *testing.T) {
	n := newTestNode(t)
	pod := fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), testenv.HeldNetNS(t))
	n.ip("link set " + n.link + " netns " + pod)
	n.requireRefusal("pod tenant/app still holds device " + deviceName)
	testenv.IP(t, pod, "link delete "+n.link)
	n.requireCleanup()
}

func TestRefusesWhileAPodHasAProcess(t *testing.T) {
	n := newTestNode(t)
	for _, cgroup := range []string{"/kubepods/podapp-uid/c", "/../kubepods-burstable-podapp_uid.slice/c.scope"} {
		n.write("proc/2/cgroup", "0::"+cgroup)
		n.requireRefusal("pod tenant/app still holds device " + deviceName)
	}
	require.NoError(t, os.RemoveAll(n.path("proc/2")))
	n.requireCleanup()
}

func TestRefusesADeviceThatTheNodeUses(t *testing.T) {
	n := newTestNode(t)
	n.ip("address add 198.51.100.1/24 dev " + n.link)
	n.requireRefusal("has a new user: its interface " + n.link + " has the address 198.51.100.1")
	n.ip("address flush dev "+n.link, "link add name br1 type bridge", "link set "+n.link+" master br1")
	n.requireRefusal("has the upper device br1")
	n.ip("link delete br1")
	n.requireCleanup()
}

// TestFollowsItsAdviceForAUsedDevice removes the journal entry, as the refusal says.
func TestFollowsItsAdviceForAUsedDevice(t *testing.T) {
	n := newTestNode(t)
	n.ip("address add 198.51.100.1/24 dev " + n.link)
	n.requireRefusal("remove " + n.path(entry))
	require.NoError(t, os.Remove(n.path(entry)))
	require.NoError(t, n.run())
	require.NoDirExists(t, n.params.JournalDir)
	require.Contains(t, n.ip("address show dev "+n.link), "198.51.100.1", "the device stays as it is")
}

// pciDevice has only the attribute with its address.
type pciDevice struct{ types.Device }

func (pciDevice) Attrs() types.Attributes {
	return types.Attributes{types.AttributeMultusDeviceID: {StringValue: new("0000:03:10.0")}}
}

func TestFindsAProgramOnVFIO(t *testing.T) {
	isOpen := func(driver, enabled string) bool {
		sysfs := t.TempDir()
		dir := filepath.Join(sysfs, "bus/pci/devices/0000:03:10.0")
		require.NoError(t, os.MkdirAll(dir, 0o700))
		require.NoError(t, os.Symlink("../../drivers/"+driver, filepath.Join(dir, "driver")))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "enable"), []byte(enabled+"\n"), 0o600))
		return isOpenInUserspace(sysfs, pciDevice{})
	}
	require.True(t, isOpen("vfio-pci", "1"))
	require.False(t, isOpen("vfio-pci", "0"))
	require.False(t, isOpen("igbvf", "1"))
}

func TestKeepsAnUnreadableEntry(t *testing.T) {
	n := newTestNode(t)
	n.write("journal/broken.json", "{")
	require.ErrorContains(t, n.run(), n.path("journal/broken.json")+" cannot be read")
	now := n.state()
	require.NotContains(t, now.network, n.link, "the other devices are restored")
	require.NotContains(t, now.files, entry)
	require.Contains(t, now.network, "192.0.2.10", "a pod may have the unknown device")
	require.Subset(t, now.files, []string{"journal/broken.json", "opt/cilium-network-driver/networkdriver-hook"})

	require.NoError(t, os.Remove(n.path("journal/broken.json")))
	n.requireCleanup()
}

func TestKeepsAnEntryOfAnUnknownKind(t *testing.T) {
	n := newTestNode(t)
	kinds := n.params.Kinds
	n.params.Kinds = kinds[1:]
	n.requireRefusal(n.path(entry) + " cannot be restored")
	n.params.Kinds = kinds
	n.requireCleanup()
}

func TestKeepsAnEntryThatItCannotRelease(t *testing.T) {
	n := newTestNode(t)
	blocker := n.path("journal/." + deviceName + ".json.tmp")
	require.NoError(t, os.MkdirAll(filepath.Join(blocker, "full"), 0o700))
	n.requireRefusal("restore device " + deviceName + " of pod tenant/app, which stays in the journal")
	require.NoError(t, os.RemoveAll(blocker))
	n.requireCleanup()
}
