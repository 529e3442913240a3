// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/lab"
)

// TestNodeKeepsItsVFs creates a network on a PF whose VFs an administrator has made and configured.
func TestNodeKeepsItsVFs(t *testing.T) {
	e := startOnRelease(t)
	e.needsKubernetes("1.36", "limits for DRA devices")
	n := e.nodes[0]
	e.atEnd(func() {
		e.deleteObjects()
		e.removeVFs(n)
	})
	e.onNode(n, fmt.Sprintf("ip link set %s up && echo %d > %s", lab.Uplink, vfCount, numVFs))
	e.waitVFNames(n)
	e.onNode(n, "set -e; for vf in 0 1 2 3; do "+
		"ip link set "+lab.Uplink+" vf $vf mac 02:00:00:00:96:0$vf vlan 30$vf; done")
	// A recreated VF would also have a new interface index.
	const readVFs = "ip link show " + lab.Uplink + " | grep ' vf '; cat /sys/class/net/" + lab.Uplink + "v*/ifindex"
	configured := e.onNode(n, readVFs)
	require.Regexp(e, `02:00:00:00:96:03.* vlan 303`, configured)

	create := "kubectl ndev create storage --sriov " + lab.Uplink + " --pool sriov-pool --vlan 100 " +
		"--subnet 10.1.0.0/24 --selector kubernetes.io/hostname=" + n.Name()
	out, err := e.Shell(e.ctx, repository, create+" --vfs 6 2>&1", nil)
	require.Error(e, err, out)
	require.Regexp(e, `(?s)6 VFs are wanted and it has 4.*create --resize.*the changes were undone`, out)
	require.Equal(e, configured, e.onNode(n, readVFs))

	// The node uses all VFs but the first.
	address := func(vf int) string { return fmt.Sprintf("10.150.%d.5/24", vf) }
	for vf := 1; vf < vfCount; vf++ {
		e.onNode(n, fmt.Sprintf("ip link set %s up && ip address add %s dev %[1]s", vfName(vf), address(vf)))
	}
	e.mustShell(create + " --vfs 4")
	e.waitDevices(n.Name(), "sriov-pool", 1)
	e.waitForOutput("kubectl get ndnc "+n.Name()+" -o jsonpath='{.status.skippedDevices}'",
		vfName(1)+" is part of the node's own network: it has the static address 10.150.1.5")
	e.limitPod("first", "storage: 1", "", "")
	e.waitRunning("first")
	e.limitPod("second", "storage: 1", "", "")
	e.waitForOutput(`kubectl get pod second -o jsonpath='{.status.conditions[?(@.type=="PodScheduled")].reason}'`,
		"Unschedulable")
	requireAddresses := func(from int) {
		e.Helper()
		for vf := from; vf < vfCount; vf++ {
			_, addresses := e.hostAddresses(n, vfName(vf))
			require.Equal(e, []string{address(vf)}, addresses)
			require.Equal(e, 300+vf, e.vlanOf(n, vf))
		}
	}
	requireAddresses(1)

	// The status advises this.
	e.onNode(n, "ip -4 address flush dev "+vfName(1))
	e.waitRunning("second")
	require.Equal(e, 100, e.vlanOf(n, 1))
	requireAddresses(2)
}
