// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// testResets adds a network with a higher MTU to a PF that pods use.
func (s *site) testResets(t *testing.T) {
	s.add(t, `{apiVersion: resource.k8s.io/v1, kind: ResourceSlice, metadata: {name: node1},
  spec: {driver: networkdriver.cilium.io, nodeName: node1, pool: {name: node1/vfs, resourceSliceCount: 1}, devices: [
  {name: vf, attributes: {deviceManager: {string: sr-iov}, pfName: {string: ens1f0}}},
  {name: parent, attributes: {deviceManager: {string: macvlan}, kernelIfName: {string: ens1f0}}},
  {name: other, attributes: {deviceManager: {string: sr-iov}, pfName: {string: eth1}}}]}}`)
	const jumbo = "create jumbo --sriov ens1f0 --pool vfs --vlan 7 --subnet 10.7.0.0/24 --dry-run=server"
	warnings := func(flags string) string {
		streams, _, _, errOut := genericiooptions.NewTestIOStreams()
		cmd := Command(streams)
		cmd.SetArgs(append(strings.Fields(jumbo+flags), "--kubeconfig", s.kubeconfig))
		require.NoError(t, cmd.ExecuteContext(t.Context()))
		return errOut.String()
	}
	require.NotContains(t, warnings(" --mtu 9000"), "these pods")
	t.Run("in use", func(t *testing.T) {
		for _, device := range []string{"vf", "parent", "other"} {
			s.add(t, fmt.Sprintf(`{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {namespace: red, name: %s},
  spec: {devices: {requests: [{name: a, exactly: {deviceClassName: own}}]}},
  status: {reservedFor: [{resource: pods, name: %[1]s, uid: %[1]s}], allocation: {devices:
  {results: [{request: a, driver: networkdriver.cilium.io, pool: node1/vfs, device: %[1]s}]}}}}`, device))
		}
		require.NotContains(t, warnings(""), "these pods")
		for _, change := range []string{" --mtu 9000", " --vfs 6"} {
			require.Contains(t, warnings(change), "the change waits until these pods stop: pod red/parent, pod red/vf.")
		}
	})
}

// testTooFewVFs asks for more VFs than a PF has.
func (s *site) testTooFewVFs(t *testing.T) {
	const more = "create more --sriov eth1 --vfs 6 --vlan 6"
	require.Contains(t, s.refuses(t, more, "undone"), "failed: the agent says that eth1 has too few VFs")
	s.must(t, more+" --wait=false")
	require.Empty(t, s.network(t, "more").Device.SRIOV.Resize)
	require.Contains(t, s.must(t, "create enough --sriov eth1 --vfs 4 --vlan 4"), "ready on 2 of 2 nodes")
	s.must(t, "create copied --sriov eth1 --vlan 5 --wait=false")
	require.EqualValues(t, 4, s.network(t, "copied").Device.SRIOV.VfCount)

	s.refuses(t, more+" --resize", "exists with other settings")
	s.must(t, "delete more")
	require.Contains(t, s.must(t, more+" --resize"), "eth1 has 6 VFs")
	require.Equal(t, v2alpha1.ResizeWhenFree, s.network(t, "more").Device.SRIOV.Resize)
	for _, again := range []string{more, more + " --resize"} {
		require.Contains(t, s.must(t, again+" --wait=false"), "Kept Network more.")
	}
}

// A node whose PF waits still has the VFs that are in use, so it is not without devices.
func TestDescribeNamesTheWaitOfAPF(t *testing.T) {
	const wait = "PF ens1f0: changing 4 VFs to 6 waits for 1 in use (VF 0: pod red/daemon)"
	api := newFakeAPI(t, "testdata/networks.yaml")
	status := api.objects["ciliumnetworkdrivernodeconfigs"][0].Object["status"].(map[string]any)
	status["pfs"] = []any{map[string]any{"entry": "sriov.ifaces[0]", "name": "ens1f0", "state": "Waiting", "message": wait}}
	out, _, err := api.run("describe", "storage")
	require.NoError(t, err)
	require.Contains(t, strings.Join(strings.Fields(out), " "), wait)
}
