// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/lab"
)

// TestLongResize changes four VFs to six while a pod holds one of them. Two pods on the second PF, which a selector
// configures, lose no ping in the meantime.
func TestLongResize(t *testing.T) {
	e := startWithPlainPFs(t)
	n := e.nodes[0]
	const second, altName = "/sys/class/net/" + lab.Uplink2, "the-pf-that-is-resized"
	e.onNode(n, "ip link property add dev "+lab.Uplink+" altname "+altName)
	e.atEnd(func() {
		e.cleanUp()
		e.onNode(n, fmt.Sprintf("echo 0 > %s; echo 0 > %s/device/sriov_numvfs; ip link set %s mtu 1500; "+
			"ip link property del dev %s altname %s", numVFs, second, lab.Uplink2, lab.Uplink, altName))
	})
	secondAddr := e.onNode(n, "basename $(readlink "+second+"/device) | cut -d: -f2-")
	spec := sriovSpec()
	spec.Pools[0].Filter.PfNames = []string{altName + "#0-5"}
	spec.Pools = append(spec.Pools, v2alpha1.CiliumNetworkDriverDevicePoolConfig{
		PoolName: "second", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{PfPciAddrs: []string{secondAddr}},
	})
	sriov := spec.DeviceManagerConfigs.SRIOV
	sriov.Ifaces[0].IfName = altName
	sriov.PFSelectors = []v2alpha1.SRIOVPFSelector{
		{VendorIDs: []string{"8086"}, Drivers: []string{"igb"}, VfCount: 2, MTU: 2000},
	}
	e.configure(n.Name(), spec)
	e.waitDevices(n.Name(), "sriov-pool", vfCount)
	e.waitDevices(n.Name(), "second", 2)
	require.Equal(e, "2000", e.onNode(n, "cat "+second+"/mtu"))

	for _, pool := range []string{"sriov-pool", "second"} {
		e.class(pool, pool)
		e.vlanTemplate(pool, pool, 1001)
	}
	const peerAddress = "10.77.9.2"
	e.pod("holder", n.Name(), "sriov-pool")
	e.pod("peer", n.Name(), "second")
	e.scriptPod("pinger", n.Name(), "second", "until [ -e /tmp/start ]; do sleep 1; done; "+
		"ping -i 0.2 "+peerAddress+" >/tmp/log")
	e.waitRunning("holder", "peer", "pinger")
	e.addAddress("pinger", "10.77.9.1")
	e.addAddress("peer", peerAddress)
	e.waitReachable("pinger", peerAddress)
	e.mustInPod("pinger", "touch /tmp/start; until grep -qs seq= /tmp/log; do sleep 1; done")

	sriov.Ifaces[0].VfCount, sriov.Ifaces[0].Resize = 6, v2alpha1.ResizeWhenFree
	e.configure(n.Name(), spec)
	e.waitPFState(n, v2alpha1.PFWaiting, vfCount)
	e.waitDevices(n.Name(), "sriov-pool", 1)
	require.Empty(e, e.interfaceProblem("holder", "sriov0"))

	e.deletePods("holder")
	e.waitPFState(n, v2alpha1.PFConfigured, 6)
	e.waitDevices(n.Name(), "sriov-pool", 6)
	e.pod("next", n.Name(), "sriov-pool")
	e.waitRunning("next")

	// The replies are numbered from 0. Two more of them show that the ping outlasted the resize.
	var replies, last int
	_, err := fmt.Sscan(e.mustInPod("pinger", `n=$(grep -c seq= /tmp/log)
until [ $(grep -c seq= /tmp/log) -gt $((n+1)) ]; do sleep 1; done
sed -n 's/.*seq=\([0-9]*\).*/\1/p' /tmp/log | sort -nu >/tmp/seen; wc -l </tmp/seen; tail -n 1 /tmp/seen`), &replies, &last)
	require.NoError(e, err)
	e.Logf("the second PF carried %d of %d pings", replies, last+1)
	require.Equal(e, last+1, replies)
	e.deletePods("next", "peer", "pinger")
	e.waitNoAllocations(n)
}

// waitPFState waits until the node's first PF is in the state with the number of VFs, and the node is not Degraded.
func (e *T) waitPFState(n *lab.Node, state v2alpha1.PFState, vfs int32) {
	e.Helper()
	e.eventually("PFs of "+n.Name(), func() string {
		status := e.configStatus(n.Name())
		if !meta.IsStatusConditionFalse(status.Conditions, v2alpha1.ConditionDegraded) ||
			!slices.ContainsFunc(status.PFs, func(pf v2alpha1.PFStatus) bool {
				return pf.Name == lab.Uplink && pf.State == state && pf.VFs == vfs
			}) {
			return fmt.Sprintf("%+v %+v", status.PFs, status.Conditions)
		}
		e.Logf("PFs: %+v", status.PFs)
		return ""
	})
}
