// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/test/lab"
)

const (
	hostDevice = "amd-host-device"
	// fabricConfig sorts before the pod network's configuration, and containerd uses the first file by name.
	fabricConfig = "/etc/cni/net.d/00-fabric.conflist"
	hostRecords  = "/var/lib/cni/amd-host-device/attachments"
)

// installHostDevice installs the amd-host-device plugin in the node's CNI binary directory.
func (e *T) installHostDevice(n *lab.Node) {
	e.Helper()
	data, err := os.ReadFile(filepath.Join(e.nodePrograms(), hostDevice))
	require.NoError(e, err, "run make images to build the plugin")
	// Tests on the two nodes may do this at the same time.
	name := hostDevice + "-" + n.Name()
	require.NoError(e, os.WriteFile(filepath.Join(e.ShareDir(), name), data, 0o755))
	// Copy and then rename, so that the runtime never executes a partial file.
	e.onNode(n, fmt.Sprintf("cp %s /opt/cni/bin/.%s && mv /opt/cni/bin/.%[2]s /opt/cni/bin/%[2]s", path.Join(lab.ShareDir, name), hostDevice))
}

// useNICAsPodNetwork makes a NIC the primary network of new pods on the node, until the test finishes.
func (e *T) useNICAsPodNetwork(n *lab.Node, pciAddr string, offset, prefixLen int) {
	e.Helper()
	conf := fmt.Sprintf(`{"cniVersion": "1.0.0", "name": "fabric", "plugins": [
		{"type": %q, "pciBusID": %q, "nexthopNetAddrOffset": %d, "routeDstPrefixLen": %d, "logFile": "/var/log/amd-host-device.log"},
		{"type": "sbr"}]}`, hostDevice, pciAddr, offset, prefixLen)
	e.onNode(n, fmt.Sprintf("cat > %s.new <<'EOT' && mv %[1]s.new %[1]s\n%s\nEOT", fabricConfig, conf))
	e.atEnd(func() { e.onNode(n, "rm -f "+fabricConfig) })
}

// pciAddrOf returns the PCI address of an interface of the host.
func (e *T) pciAddrOf(n *lab.Node, link string) string {
	e.Helper()
	return strings.TrimSpace(e.onNode(n, "basename $(readlink /sys/class/net/"+link+"/device)"))
}

// hostAddresses returns whether an interface of the host is up, and its IPv4 addresses if it is.
func (e *T) hostAddresses(n *lab.Node, link string) (up bool, addrs []string) {
	e.Helper()
	fields := strings.Fields(e.onNode(n, "ip -4 -brief address show up dev "+link+" 2>/dev/null || true"))
	return len(fields) > 0, fields[min(2, len(fields)):]
}

// startFabricPod starts the pod "fabric" and waits until it has the address.
func (e *T) startFabricPod(n *lab.Node, address string) {
	e.Helper()
	// containerd may not have reloaded the CNI configuration yet. A pod that starts too early joins the ordinary pod
	// network, so delete it and try again.
	e.eventually("pod on the fabric", func() string {
		e.pod("fabric", n.Name())
		e.waitRunning("fabric")
		if _, ok := e.inPod("fabric", "ip -4 addr show dev eth0 | grep -q "+address); ok {
			return ""
		}
		e.deletePods("fabric")
		return "joined the ordinary pod network"
	})
}

// checkFabricPod runs a pod whose primary network is the NIC. The pod must have the NIC's address and its policy route,
// and must reach an address behind the leaf switch. After the pod is deleted, the NIC must be restored on the host.
// checkFabricPod returns the routes in the address's routing table.
func (e *T) checkFabricPod(n *lab.Node, link, address, rule, route, far string) (routes []string) {
	e.Helper()
	e.startFabricPod(n, address)
	pod := e.getPod("fabric")
	own := strings.Split(address, "/")[0]
	require.Equal(e, own, pod.Status.PodIP, "the pod IP must be the NIC's address")
	require.NotContains(e, e.links(n.Name()), link)
	require.Contains(e, e.mustInPod("fabric", "ip -4 addr show dev eth0"), address)
	require.Contains(e, e.mustInPod("fabric", "ip rule"), rule)
	require.Contains(e, e.mustInPod("fabric", "ip route show table 100"), route)
	routes = e.routesFrom("fabric", "eth0", own)
	require.NotContains(e, e.mustInPod("fabric", "ip route show table main"), "default")
	e.waitReachable("fabric", "-I "+own+" "+far)
	e.deletePods("fabric")
	e.eventually(link+" of "+n.Name(), func() string {
		up, addrs := e.hostAddresses(n, link)
		return problemIf(!up || len(addrs) != 1 || addrs[0] != address, fmt.Sprintf("up %v, addresses %v", up, addrs))
	})
	e.eventually("the plugin's attachment records", func() string { return e.onNode(n, "ls -A "+hostRecords) })
	return routes
}

// routesFrom returns the sorted routes of the table that the pod's rule selects for a source address. It omits the
// table number and the route protocol, because the driver and the CNI plugin each choose their own.
func (e *T) routesFrom(pod, name, addr string) (routes []string) {
	e.Helper()
	table := e.mustInPod(pod, fmt.Sprintf(`ip rule | sed -n 's/.*from %s lookup \([0-9]*\).*/\1/p' | tail -n 1`, addr))
	require.NotEmpty(e, table, "pod %s has no rule for %s", pod, addr)
	for line := range strings.Lines(e.mustInPod(pod, "ip route show table "+table)) {
		words := strings.Fields(line)
		for i := 1; i+1 < len(words); i++ {
			switch {
			case words[i] == "proto":
				words = slices.Delete(words, i, i+2)
				i--
			case words[i] == "dev" && words[i+1] == name:
				words[i+1] = "NIC"
			}
		}
		routes = append(routes, strings.Join(words, " "))
	}
	slices.Sort(routes)
	return routes
}

// TestHostDeviceVF has containerd call the CNI plugin, so that a pod's primary network is a VF with its address and a
// policy route through the PF. For the same VF and address, a network with derived routes must produce the same routing
// table.
func TestHostDeviceVF(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.installHostDevice(n)
	vf := vfName(0)
	const own = "10.1.2.130"
	e.publishVFs(vfPool("fabric", 0))
	e.network("fabric", fmt.Sprintf(`{namespaceSelector: {}, subnets: [{cidr: 10.1.2.128/25, ranges: [{from: %s, to: %[1]s}]}],
		policyRouting: {derive: {nexthopNetAddrOffset: 1, routeDstPrefixLen: 19}}}`, own))
	e.networkTemplate("fabric", "fabric", "fabric", `{"network": %q, "podIfName": "sriov0"}`)
	e.pod("derived", n.Name(), "fabric")
	e.waitRunning("derived")
	derived := e.routesFrom("derived", "sriov0", own)
	require.Contains(e, e.mustInPod("derived", "ip route get 10.1.20.1 from "+own), "via 10.1.2.129 dev sriov0")
	e.deletePods("derived")
	e.waitNoAllocations(n)

	e.onNode(n, fmt.Sprintf(`set -e
		ip address add 10.1.2.129/25 dev %[1]s noprefixroute
		ip address add 10.1.20.1/32 dev %[1]s
		ip route add 10.1.2.128/25 dev %[1]s metric 1
		ip link set %[2]s up
		ip address add 10.1.2.130/25 dev %[2]s`, lab.Uplink, vf))
	e.atEnd(func() {
		e.onNode(n, fmt.Sprintf("ip -4 address flush dev %s; ip route flush dev %[1]s; ip -4 address flush dev %s; ip link set %[2]s down", lab.Uplink, vf))
	})
	e.useNICAsPodNetwork(n, e.pciAddrOf(n, vf), 1, 19)
	routes := e.checkFabricPod(n, vf, own+"/25", "from "+own+" lookup 100", "10.1.0.0/19 via 10.1.2.129", "10.1.20.1")
	require.Len(e, routes, 2)
	require.Equal(e, routes, derived, "the driver must create the same routes as amd-host-device with sbr")
}

// TestHostDevicePF is TestHostDeviceVF for a PF that shares a /31 with the other node's PF.
func TestHostDevicePF(t *testing.T) {
	e := startOnAllNodes(t)
	n, leaf := e.Node("node2"), e.Node("node1")
	e.removeVFs(n)
	e.checkRestoredAtEnd()
	e.installHostDevice(n)
	e.onNode(leaf, fmt.Sprintf("ip address add 10.1.2.4/31 dev %s && ip address add 10.1.200.1/32 dev %[1]s", lab.Uplink))
	e.onNode(n, fmt.Sprintf("ip address add 10.1.2.5/31 dev %s", lab.Uplink))
	e.atEnd(func() {
		for _, n := range []*lab.Node{n, leaf} {
			e.onNode(n, "ip -4 address flush dev "+lab.Uplink)
		}
	})
	e.configure(n.Name(), railSpec())
	e.railTemplate()
	e.pod("derived", n.Name(), "rail")
	e.waitRunning("derived")
	e.waitForClaimIPs("derived", "10.1.2.5/31")
	derived := e.routesFrom("derived", "rail0", "10.1.2.5")
	e.deletePods("derived")
	e.waitNoAllocations(n)

	e.useNICAsPodNetwork(n, e.pciAddrOf(n, lab.Uplink), 0, 16)
	routes := e.checkFabricPod(n, lab.Uplink, "10.1.2.5/31", "from 10.1.2.5 lookup 100", "10.1.0.0/16 via 10.1.2.4", "10.1.200.1")
	require.Equal(e, routes, derived, "the driver must create the same routes as amd-host-device with sbr")
}

// TestHostDeviceRenews checks that the CNI plugin removes a link that a pod with a user namespace has hidden on its
// NIC. The plugin does so by a driver rebind, and must recover if it is killed while the NIC is unbound. After any
// other pod, the NIC keeps its interface.
func TestHostDeviceRenews(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.installHostDevice(n)
	vf := vfName(0)
	address := "10.1.3.130/25"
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
		e.createPod(pod)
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
	e.renewPhysicalNICs(n)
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

// renewPhysicalNICs checks that physical NICs on the PCI and virtio buses return to the host with a new interface and
// their original address.
func (e *T) renewPhysicalNICs(n *lab.Node) {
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
