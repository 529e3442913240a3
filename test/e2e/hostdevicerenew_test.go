// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/test/lab"
)

// TestHostDeviceRenews checks that the CNI plugin removes a link that a pod with a user namespace has hidden on its
// NIC. The plugin does so by a driver rebind, and must recover if it is killed while the NIC is unbound. After any
// other pod, the NIC keeps its interface.
func TestHostDeviceRenews(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.installHostDevice(n)
	vf, address := vfName(0), "10.1.2.130/25"
	pciAddr := e.pciAddrOf(n, vf)
	e.onNode(n, fmt.Sprintf("ip link set %s up && ip address add %s dev %[1]s", vf, address))
	e.atEnd(func() { e.onNode(n, fmt.Sprintf("ip -4 address flush dev %s; ip link set %[1]s down", vf)) })
	index := func() string { return e.onNode(n, "cat /sys/class/net/"+vf+"/ifindex") }
	home := func() {
		e.Helper()
		e.eventually("the plugin's attachment records", func() string { return e.onNode(n, "ls -A "+hostRecords) })
		up, addrs := e.hostAddresses(n, vf)
		require.True(e, up)
		require.Equal(e, []string{address}, addrs)
	}
	e.useNICAsPodNetwork(n, pciAddr, 1, 19)

	first := index()
	e.startFabricPod(n, address)
	e.deletePods("fabric")
	home()
	require.Equal(e, first, index())

	// Debian 12's runc cannot start a pod with hostUsers: false. Instead, the plugin's node configuration file makes it
	// treat ordinary pods the same way.
	const nodeFile = "/etc/cni/amd-host-device.json"
	renewInterfaces := func(when string) {
		e.onNode(n, fmt.Sprintf(`umask 022; echo '{"renewInterfaces": %q}' > %s.new && mv %[2]s.new %[2]s`, when, nodeFile))
	}
	e.atEnd(func() { e.onNode(n, "rm -f "+nodeFile) })
	renewInterfaces("always")
	hostile := func() (kept func() bool) {
		pod := e.podObject("fabric", n.Name())
		withNetAdmin(pod)
		_, err := e.Client.CoreV1().Pods(e.ns).Create(e.ctx, pod, metav1.CreateOptions{})
		require.NoError(e, err)
		e.waitRunning("fabric")
		return e.hideLink(n, "fabric", "eth0")
	}
	kept := hostile()
	e.deletePods("fabric")
	home()
	require.False(e, kept(), "the pod's hidden link still exists on the VF")

	// Mount a FIFO over the driver's bind file, so that the plugin blocks indefinitely when it opens the file.
	const bind = "/sys/bus/pci/drivers/igbvf/bind"
	kept = hostile()
	e.onNode(n, "mkfifo /run/bind && mount --bind /run/bind "+bind+" && rm /run/bind")
	e.atEnd(func() { e.onNode(n, "umount -l "+bind+"; true") })
	require.NoError(e, e.Client.CoreV1().Pods(e.ns).Delete(e.ctx, "fabric", metav1.DeleteOptions{}))
	e.eventually("the VF's driver", func() string { return e.onNode(n, "readlink /sys/bus/pci/devices/"+pciAddr+"/driver; true") })
	e.onNode(n, "pid=$(pgrep -x "+hostDevice+") && kill -STOP $pid && umount -l "+bind+" && kill -KILL $pid")
	home()
	require.False(e, kept(), "the pod's hidden link still exists on the VF")
	e.deletePods("fabric")

	e.onNode(n, "rm "+nodeFile)
	e.createUserNetNS(n)
	require.Contains(e, e.callHostDevice(n, "ADD", lab.Uplink), "VFs, which a rebind would destroy")

	// The rebind fails and the runtime does not repeat the DEL, so the next ADD must complete the rebind.
	require.Contains(e, e.callHostDevice(n, "ADD", vf), address)
	e.onNode(n, "mount --bind /dev/full "+bind)
	require.Contains(e, e.callHostDevice(n, "DEL", vf), "bind the driver igbvf")
	e.onNode(n, "umount "+bind)
	require.Contains(e, e.callHostDevice(n, "ADD", vf), address)

	// If the NIC cannot be rebound, an administrator can let the DEL succeed by disabling the rebind.
	e.onNode(n, "ip link set "+lab.Uplink+" down")
	e.atEnd(func() { e.onNode(n, "ip link set "+lab.Uplink+" up") })
	require.Contains(e, e.callHostDevice(n, "DEL", vf), lab.Uplink+" is down")
	last := index()
	e.onNode(n, "ip link set "+lab.Uplink+" up")
	renewInterfaces("never")
	require.Empty(e, e.callHostDevice(n, "DEL", vf))
	home()
	require.Equal(e, last, index())
}

// userNetNSPath is where [T.createUserNetNS] mounts its network namespace.
const userNetNSPath = "/run/own"

// createUserNetNS creates a network namespace that is owned by another user namespace, until the test finishes.
func (e *T) createUserNetNS(n *lab.Node) {
	e.Helper()
	e.onNode(n, "touch "+userNetNSPath+"; unshare --user --net sh -c 'echo $$; exec sleep 60 >&-' | { read pid && mount --bind /proc/$pid/ns/net "+userNetNSPath+" && kill $pid; }")
	e.atEnd(func() { e.onNode(n, "umount "+userNetNSPath+" && rm "+userNetNSPath) })
}

// callHostDevice calls the CNI plugin for a NIC and the namespace at userNetNSPath, and returns the plugin's output.
func (e *T) callHostDevice(n *lab.Node, verb, link string) string {
	e.Helper()
	return e.onNode(n, fmt.Sprintf(`echo '{"cniVersion": "1.0.0", "name": "own", "type": %q, "device": %q}' |
		CNI_COMMAND=%s CNI_CONTAINERID=own CNI_IFNAME=net1 CNI_PATH=/opt/cni/bin CNI_NETNS=%s /opt/cni/bin/%[1]s; true`, hostDevice, link, verb, userNetNSPath))
}

// TestLongHostDeviceRenews checks that physical NICs on the PCI and virtio buses return to the host with a new
// interface and their original address.
func TestLongHostDeviceRenews(t *testing.T) {
	e := startWithPlainPFs(t)
	n := e.nodes[0]
	e.installHostDevice(n)
	e.createUserNetNS(n)
	for _, link := range []string{lab.Uplink2, lab.Virtio} {
		e.onNode(n, "ip link set "+link+" up && ip address add 10.1.2.5/31 dev "+link)
		e.atEnd(func() { e.onNode(n, "ip -4 address flush dev "+link) })
		require.Contains(e, e.callHostDevice(n, "ADD", link), "10.1.2.5/31")
		kept := e.hideLinkWith(n, func() {
			e.onNode(n, "nsenter --net="+userNetNSPath+" ip link add link net1 name kept netns "+hiddenNetNS+" type macvlan")
		})
		require.Empty(e, e.callHostDevice(n, "DEL", link))
		require.False(e, kept(), "the pod's hidden link still exists on %s", link)
		up, addrs := e.hostAddresses(n, link)
		require.True(e, up)
		require.Equal(e, []string{"10.1.2.5/31"}, addrs)
	}
}
