// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/test/lab"
)

type deviceFilter = v2alpha1.CiliumNetworkDriverDeviceFilter

// vfioNICs returns a config with pools of physical NICs that allow vfio-pci.
func vfioNICs(pools map[string]deviceFilter) v2alpha1.CiliumNetworkDriverNodeConfigSpec {
	spec := railSpec()
	spec.Pools = nil
	for name, filter := range pools {
		spec.Pools = append(spec.Pools,
			v2alpha1.CiliumNetworkDriverDevicePoolConfig{PoolName: name, AllowVFIO: true, Filter: &filter})
	}
	return spec
}

// waitSkipped waits until the node's reason for not publishing a device has all the words.
func (e *T) waitSkipped(n *lab.Node, device string, words ...string) {
	e.Helper()
	e.waitForText(func() string {
		for _, skipped := range e.configStatus(n.Name()).SkippedDevices {
			if skipped.Device == device {
				return skipped.Reason
			}
		}
		return ""
	}, words...)
}

// killAgentAt kills the agent at the first matching link event that cause brings about. The kernel sends the events of a
// driver change while the agent's write to sysfs still runs.
func (e *T) killAgentAt(n *lab.Node, event string, cause func()) {
	e.Helper()
	e.onNode(n, `rm -f /tmp/killed; agent=$(pgrep -x cilium-agent); export agent
nice -n -20 setsid sh -c 'timeout 600 ip -o monitor link | while read -r line; do
	case "$line" in `+event+`) kill -KILL $agent; : > /tmp/killed; kill 0;; esac
done' > /dev/null 2>&1 < /dev/null &`)
	cause()
	e.eventually("the agent's exit", func() string {
		return e.onNode(n, "[ -e /tmp/killed ] && ! pgrep -x cilium-agent || echo it runs")
	})
	e.atEnd(e.restartStoppedAgents)
}

// TestDPDKOnNICs runs testpmd without root on an igb NIC and on a virtio NIC, which receive each other's packets. The
// agent is killed during each bind and each release, and the NICs are restored. A NIC that the node has bound stays so.
func TestDPDKOnNICs(t *testing.T) {
	e := startWithPlainPFs(t)
	n := e.nodes[0]
	require.NoError(e, e.ImportDPDK(e.ctx))
	e.checkRestoredAtEnd()
	e.reserveHugepages(n)
	nics := []string{lab.Uplink, lab.Virtio}
	addrs := map[string]string{}
	macs := map[string]string{}
	before := map[string]string{}
	state := func(nic string) string {
		return e.onNode(n, fmt.Sprintf("(cd /sys/bus/pci/devices/%s; readlink driver; cat driver_override; "+
			"cd /sys/class/net/%s && cat address mtu flags /proc/sys/net/ipv4/conf/%[2]s/arp_ignore && "+
			"ethtool -g %[2]s && ethtool -k %[2]s) 2>&1 || true", addrs[nic], nic))
	}
	pools := map[string]deviceFilter{"bound": {Drivers: []string{"vfio-pci"}}}
	for _, nic := range nics {
		const set = "ip link set %s mtu %d && sysctl net.ipv4.conf.%[1]s.arp_ignore=%[3]d && ethtool -K %[1]s gro %[4]s"
		e.onNode(n, fmt.Sprintf(set, nic, 1400, 2, "off"))
		e.atEnd(func() { e.onNode(n, fmt.Sprintf(set, nic, 1500, 0, "on")) })
		addrs[nic] = e.onNode(n, "ethtool -i "+nic+" | sed -n 's/bus-info: //p'")
		macs[nic] = e.onNode(n, "cat /sys/class/net/"+nic+"/address")
		before[nic] = state(nic)
		pools[nic] = deviceFilter{IfNames: []string{nic}}
		require.Contains(e, before[nic], "generic-receive-offload: off")
	}
	e.configure(n.Name(), vfioNICs(pools))
	for pool := range pools {
		e.class(pool, pool)
		request := e.request("vf", pool)
		// The operator and the plugin write this selector.
		access := blueprint.Access{Driver: v2alpha1.DefaultDriverName, Pools: []string{pool}, VFIO: true}
		request.Exactly.Selectors = access.Class().Spec.Selectors
		e.template(pool, []resourceapi.DeviceRequest{request}, config(`{"driver": "vfio-pci"}`))
	}

	for _, nic := range nics {
		e.waitDevices(n.Name(), nic, 1)
		e.killAgentAt(n, "Deleted*"+nic+"*", func() {
			e.dpdkPod(nic, n.Name(), nic, "until [ -e /dev/shm/go ]; do sleep 1; done; "+testpmd("flowgen"))
		})
		require.Empty(e, e.claimOf(nic).Status.Devices, "the agent was killed too late")
		e.Logf("%s after the kill during its bind:\n%s", nic, state(nic))
		e.startAgent(n)
		e.waitRunning(nic)
	}
	for _, nic := range nics { // The programs start late, because they would slow down the agent's starts.
		e.mustInPod(nic, "echo > /dev/shm/go")
	}
	for _, nic := range nics {
		e.Logf("%s has received %d packets", nic, e.waitForPackets(nic, 1000))
	}
	for _, nic := range nics {
		e.killAgentAt(n, "*"+macs[nic]+"*", func() { e.deletePods(nic) })
		require.NotContains(e, state(nic), "vfio-pci", "the agent was killed too early")
		require.NotEqual(e, before[nic], state(nic), "the agent was killed too late")
		e.startAgent(n)
		e.eventually(nic, func() string { return gocmp.Diff(before[nic], state(nic)) })
		e.waitDevices(n.Name(), nic, 1)
	}
	e.waitNoAllocations(n)

	addr := addrs[lab.Uplink]
	e.bindVF(n, addr, "vfio-pci")
	e.atEnd(func() {
		e.bindVF(n, addr, "igb")
		e.eventually(lab.Uplink, func() string {
			return e.onNode(n, "ip link set dev $(ls /sys/bus/pci/devices/"+addr+"/net) name "+lab.Uplink+" up 2>&1 || true")
		})
	})
	bound := state(lab.Uplink)
	e.waitDevices(n.Name(), "bound", 1)
	e.customPod("bound", n.Name(), "bound", opensGroup("true"))
	e.waitRunning("bound")
	require.Contains(e, e.waitForFile("bound", "/tmp/output"), "opened /dev/vfio/")
	e.deletePods("bound")
	e.waitNoAllocations(n)
	require.Equal(e, bound, state(lab.Uplink))
}
