// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// userNetNS returns the path of a network namespace that belongs to another user namespace, as that of a pod with hostUsers: false does.
func userNetNS(t *testing.T) string {
	holder := exec.Command("sleep", "1000")
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWUSER | unix.CLONE_NEWNET}
	require.NoError(t, holder.Start())
	t.Cleanup(func() {
		_ = holder.Process.Kill()
		_ = holder.Wait()
	})
	return fmt.Sprintf("/proc/%d/ns/net", holder.Process.Pid)
}

// A NIC without a driver to rebind is not given to a pod after which its interface would have to be recreated.
func TestAddRefusesNICThatCannotBeRebound(t *testing.T) {
	t.Parallel()
	b := newTestbed(t)
	b.host.address(nicName, "10.1.2.130/25")
	before := b.host.snapshot()
	own := userNetNS(t)
	for _, c := range []struct {
		when, netns string
		refused     bool
	}{
		{renewAuto, b.pod.path, false},
		{renewAuto, own, true},
		{renewAlways, b.pod.path, true},
		{renewNever, own, false},
	} {
		b.node(fmt.Sprintf(`"renewInterfaces": %q`, c.when))
		call := b.call("ADD", b.single())
		call.netns = c.netns
		_, _, failure := b.run(call)
		if c.refused {
			require.NotNil(t, failure, c)
			require.Equal(t, int(types.ErrInvalidNetworkConfig), int(failure.Code))
			require.Contains(t, failure.Msg, "it is not a PCI or virtio device")
			require.Contains(t, failure.Msg, "renewInterfaces: never in "+b.bin)
		} else {
			require.Nil(t, failure, c)
			call.verb = "DEL"
			_, _, failure = b.run(call)
			require.Nil(t, failure, c)
		}
		b.requireRestored(before)
	}
}

// The driver stays bound if a rebind would affect other interfaces or the node's own network, or could not succeed.
func TestRebindObstacle(t *testing.T) {
	t.Parallel()
	b := newTestbed(t)
	const device = "0000:03:00.0"
	tree := fakeSysfs{t, t.TempDir()}
	tree.device("pci", device, "igb", "net/"+nicName)
	dir := sysfs.DeviceDir(tree.root, "pci", device)
	host, err := nic.Open(slog.New(slog.DiscardHandler), b.host.path, tree.root)
	require.NoError(t, err)
	defer host.Close()
	store, err := openStore(b.stateDir)
	require.NoError(t, err)
	c := &call{sysfs: tree.root, store: store, boot: "boot"}
	recordOf := func(container string) *record {
		r := &record{Version: recordVersion, BootID: c.boot, ContainerID: container, IfName: b.ifName, NIC: nic.PCI(device)}
		r.NIC.Name = nicName
		r.State.State = nic.Read(b.host.mustLink(nicName))
		require.NoError(t, store.save(r))
		return r
	}
	own := recordOf("own")
	why := func() string {
		why, err := c.rebindObstacle(host, b.host.mustLink(nicName), own)
		require.NoError(t, err)
		return why
	}
	require.Empty(t, why())

	require.NoError(t, os.WriteFile(dir+"/sriov_numvfs", []byte("2\n"), 0o600))
	require.Contains(t, why(), "it has 2 VFs")
	require.NoError(t, os.WriteFile(dir+"/sriov_numvfs", []byte("0\n"), 0o600))

	require.NoError(t, os.WriteFile(dir+"/driver_override", []byte("vfio-pci\n"), 0o600))
	require.Contains(t, why(), "so igb could not bind to it again")
	require.NoError(t, os.WriteFile(dir+"/driver_override", []byte("igb\n"), 0o600))

	tree.device("pci", device, "", "physfn/net/pf")
	b.host.veth("pf", b.leaf, "uplink")
	require.NoError(t, b.host.LinkSetDown(b.host.mustLink("pf")))
	require.Contains(t, why(), "pf is down")
	b.host.up("pf")

	require.NoError(t, os.Mkdir(dir+"/net/eth2", 0o700))
	require.Contains(t, why(), "other interfaces")
	require.NoError(t, os.Remove(dir+"/net/eth2"))

	other := recordOf("other") // this interface is in a pod, so the host's sysfs does not show it
	require.Contains(t, why(), "other interfaces")
	require.NoError(t, store.remove(other.attachment()))
	require.Empty(t, why())

	b.host.address(nicName, "10.1.2.130/25")
	require.NoError(t, b.host.RouteAdd(&netlink.Route{Gw: net.ParseIP("10.1.2.129")}))
	require.Contains(t, why(), "default route")
}
