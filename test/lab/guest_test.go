// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt/kubevirttest"
	"github.com/cilium/networkdriver/pkg/kernel/bridgeport"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	hostnic "github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab/internal/cpio"
	"github.com/cilium/networkdriver/test/lab/internal/kmod"
)

const (
	guestEnv                = "NETWORKDRIVER_QEMU_GUEST"
	guestMAC, guestAddress  = "02:00:5e:10:00:07", "192.0.2.10/24"
	guestRouter, guestReply = "192.0.2.1", "bytes from " + guestRouter
)

// A real guest pings through the model of KubeVirt's bridge and a port with a spoof check, before and after QEMU has
// migrated it to a silent pod. Network namespaces of this machine stand for the node and the pods.
func TestQEMUGuestMigrates(t *testing.T) {
	if os.Getenv(guestEnv) == "" {
		t.Skip("set " + guestEnv + "=1 to boot a guest with the lab's QEMU and kernel")
	}
	node := testenv.NetNS(t)
	dir := t.TempDir()
	testenv.IP(t, node, "link add br0 up type bridge", "address add "+guestRouter+"/24 dev br0")
	binding := kubevirttest.Binding(kubevirt.InterfaceName("lan"))
	arts := guestArtifacts(t, dir)
	launch := func(name string, silent bool, args ...string) (awaitReplies func()) {
		pod := attachGuestPort(t, node, name, binding, silent)
		console := filepath.Join(dir, name)
		kubevirttest.Run(t, pod, binding.Bridge())
		command, env := arts.qemu(append(args, "-accel", "tcg", "-m", "256", "-nodefaults", "-display", "none",
			"-serial", "file:"+console, "-kernel", arts.Kernel, "-initrd", arts.Initrd, "-append", "console=ttyS0 quiet",
			"-netdev", "tap,id=lan,script=no,downscript=no,ifname="+binding.Tap(),
			"-device", "virtio-net-pci,romfile=,netdev=lan,mac="+guestMAC)...)
		qemu := testenv.Command(t, pod, command...)
		qemu.Env = append(os.Environ(), env...)
		qemu.Stderr = t.Output()
		require.NoError(t, qemu.Start())
		t.Cleanup(func() {
			_ = qemu.Wait()
			t.Logf("the console of the %s:\n%s", name, tail(console))
		})
		return func() {
			require.Eventually(t, func() bool {
				written, _ := os.ReadFile(console)
				return strings.Count(string(written), guestReply) >= 3
			}, 5*time.Minute, 100*time.Millisecond, "replies in the "+name)
		}
	}
	portOfGuest := func() string {
		table, err := testenv.Command(t, node, "bridge", "fdb", "get", guestMAC, "br", "br0").CombinedOutput()
		require.NoError(t, err, "%s", table)
		return string(table)
	}
	monitor, incoming := filepath.Join(dir, "monitor"), filepath.Join(dir, "incoming")

	launch("source", false, "-monitor", "unix:"+monitor+",server=on,wait=off")()
	awaitTarget := launch("target", true, "-incoming", "unix:"+incoming)
	require.Eventually(t, func() bool { _, err := os.Stat(incoming); return err == nil }, time.Minute, 100*time.Millisecond)
	require.Contains(t, portOfGuest(), "dev source")
	conn, err := net.Dial("unix", monitor)
	require.NoError(t, err)
	defer conn.Close()
	_, err = fmt.Fprintf(conn, "migrate -d unix:%s\n", incoming)
	require.NoError(t, err)
	awaitTarget()
	require.Contains(t, portOfGuest(), "dev target")
}

// guestPort is the pod's end of a port.
type guestPort struct {
	types.Device
	id hostnic.Identity
}

func (p guestPort) IfName() string                                                   { return p.id.Alias }
func (p guestPort) KernelIfName() string                                             { return "inner" }
func (p guestPort) HostState() hostnic.State                                         { return hostnic.State{} }
func (p guestPort) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute { return nil }
func (p guestPort) Link() hostnic.Identity                                           { return p.id }

// attachGuestPort returns the network namespace of a pod that the agent's code has connected to the node's bridge.
func attachGuestPort(t *testing.T, node, name string, binding kubevirttest.Binding, silent bool) string {
	log := slog.New(slog.DiscardHandler)
	pod := testenv.NetNS(t)
	testenv.IP(t, node, "link add "+name+" up master br0 type veth peer name inner", "link set inner alias "+name)
	host, err := rtlink.DialPath(log, node)
	require.NoError(t, err)
	defer host.Close()
	port, err := host.ByName(name)
	require.NoError(t, err)
	mac, _ := net.ParseMAC(guestMAC)
	require.NoError(t, bridgeport.Port{Conn: host, Index: port.Attrs().Index}.SetSpoofCheck(mac))
	config, err := types.ParseDeviceConfig(fmt.Appendf(nil,
		`{"podIfName": %q, "mac": %q, "addresses": [%q], "cni": {"plugin": "bridge"}}`, binding, guestMAC, guestAddress))
	require.NoError(t, err)
	config.Silent = silent
	inner := guestPort{id: hostnic.Identity{Kind: "veth", Index: port.Attrs().ParentIndex, Alias: name}}
	_, err = links.New(log, links.Config{HostNetNS: node}).Attach(t.Context(), pod, inner, 0, config, nil)
	require.NoError(t, err)
	return pod
}

// guestArtifacts returns the lab's QEMU and kernel, with an initial RAM disk that pings the router.
func guestArtifacts(t *testing.T, dir string) *NodeArtifacts {
	b, err := newBuilder(BuildOptions{})
	require.NoError(t, err)
	trees, err := b.trees(t.Context())
	require.NoError(t, err)
	arts := &NodeArtifacts{QEMU: trees.qemu, Arch: b.opts.Arch, Initrd: filepath.Join(dir, "initrd")}
	arts.Kernel, err = kernelImage(trees.kernel)
	require.NoError(t, err)
	modulesAt, err := modulesDir(trees.kernel)
	require.NoError(t, err)
	tree, err := kmod.Open(modulesAt, filepath.Join(trees.qemu, busyboxPath))
	require.NoError(t, err)
	modules, err := tree.Closure(t.Context(), "virtio_pci", "virtio_net")
	require.NoError(t, err)
	busybox, err := os.ReadFile(filepath.Join(trees.qemu, busyboxPath))
	require.NoError(t, err)

	var initrd bytes.Buffer
	w := cpio.NewWriter(&initrd)
	script := "#!/busybox sh\n"
	w.File("busybox", busybox)
	for _, m := range modules {
		w.File(m.Name+".ko", m.Data)
		script += "/busybox insmod /" + m.Name + ".ko\n"
	}
	w.File("init", fmt.Appendf([]byte(script),
		"/busybox ip address add %s dev eth0\n/busybox ip link set eth0 up\nexec /busybox ping %s\n", guestAddress, guestRouter))
	require.NoError(t, w.Close())
	require.NoError(t, os.WriteFile(arts.Initrd, initrd.Bytes(), 0o600))
	return arts
}
