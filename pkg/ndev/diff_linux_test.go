// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/ndev/diff"
)

// diff compares the network data, which kubectl has applied as before, with a file that has after.
func (a *fakeAPI) diff(t *testing.T, before, after editedNetwork, flags ...string) *diff.Network {
	a.objects[v2alpha1.NetworkResource][0].SetAnnotations(map[string]string{
		"kubectl.kubernetes.io/last-applied-configuration": fmt.Sprintf(`{"spec": %s}`, before),
	})
	file := filepath.Join(t.TempDir(), "data.yaml")
	require.NoError(t, os.WriteFile(file, []byte(networkFile("data", string(after))), 0o600))
	out, errOut, err := a.run(append([]string{"diff", "-f", file, "-o", "json"}, flags...)...)
	require.NotEqual(t, 1, ExitStatus(err), errOut)
	var result diff.Result
	require.NoError(t, json.Unmarshal([]byte(out), &result))
	return result.Networks[0]
}

// couldGet reports whether a new pod of the network could get a running pod's config. The agent gives it the lowest
// address, but any other of the ranges is as good.
func couldGet(t *testing.T, network editedNetwork, running, fresh editedNetwork) bool {
	var had, has struct {
		Joined struct{ Addresses []netip.Prefix }
	}
	require.NoError(t, json.Unmarshal(running, &had))
	require.NoError(t, json.Unmarshal(fresh, &has))
	spec := network.object().Spec
	text := string(running)
	for i, old := range had.Joined.Addresses {
		if i < len(has.Joined.Addresses) && spec.ManagedAddresses().Contains(old.Addr()) &&
			old.Masked() == has.Joined.Addresses[i].Masked() {
			text = strings.ReplaceAll(text, old.String(), has.Joined.Addresses[i].String())
		}
	}
	return text == string(fresh)
}

// The agent's own resolver decides what is harmful: a new pod would get other settings than the running one, or none.
// Each edit is also undone, which removes a field from the file.
func TestDiffCallsNoHarmfulChangeSafe(t *testing.T) {
	api := newFakeAPI(t, os.DevNull)
	verdicts := map[diff.Verdict]int{}
	api.page = 100
	for seed := *editSeed; seed < *editSeed+*editSeeds; seed++ {
		r := rand.New(rand.NewPCG(seed, 1))
		for _, e := range edits {
			first, second := e.vary(t, r)
			for _, step := range [][2]editedNetwork{{first, second}, {second, first}} {
				before, after := step[0], step[1]
				class, config, err := before.startPod(t)
				if err != nil {
					continue // No pod runs that could be harmed.
				}
				_, newConfig, refusal := after.startPod(t)
				api.runsPod(before, class, config)
				api.givePools()
				n := api.diff(t, before, after)
				verdicts[n.Verdict]++
				if refusal != nil || e.want != isUpdated && !couldGet(t, after, config, newConfig) {
					want := []diff.Verdict{diff.Harmful}
					if e.field == "addressOwner" { // Only the pod shows that it runs a virtual machine.
						want = append(want, diff.Unknown)
					}
					assert.Contains(t, want, n.Verdict, "seed %d, %s: from %s to %s: %+v",
						seed, e.field, before, after, n)
				}
				if strings.Contains(e.want, "no longer selects") && string(after) == string(second) {
					assert.Equal(t, diff.Harmful, n.Verdict, "seed %d, %s: %+v", seed, e.field, n)
				}
			}
		}
	}
	t.Log(verdicts)
	require.Positive(t, verdicts[diff.Safe], "a command that calls nothing safe would pass too")
}

func TestDiffNamesEffectsThatNoRecordShows(t *testing.T) {
	const limited = `{pools: [a], bandwidth: {egress: 10M}}`
	const ofTeamA = `{pools: [a], namespaceSelector: {matchLabels: {team: a}}}`
	for name, test := range map[string]struct {
		network, patch string
		verdict        diff.Verdict
		want           string
	}{
		"no class":     {classed, `deviceClass: null`, diff.Harmful, "DeviceClass would be deleted"},
		"lower limit":  {limited, `bandwidth: {egress: 1M}`, diff.Harmful, "lower limit bandwidth.egress.*shop/app"},
		"first limit":  {limited, `bandwidth: {ingress: 1G}`, diff.Harmful, "lower limit bandwidth.ingress.*shop/app"},
		"higher limit": {limited, `bandwidth: {egress: 1G}`, diff.Safe, "higher or no limit.*shop/app"},
		"no limit":     {limited, `bandwidth: null`, diff.Safe, "higher or no limit.*shop/app"},
		"held gateway": {reused, `subnets: [{cidr: 10.0.0.0/24, gateway: 10.0.0.77}]`, diff.Harmful,
			"gateway is in use: pod shop/other has the address 10.0.0.77"},
		"static range": {`{` + inSubnet(`staticRanges: [{from: 10.0.0.70, to: 10.0.0.79}]`) + `}`,
			inSubnet(`staticRanges: [{from: 10.0.0.80, to: 10.0.0.89}]`), diff.Harmful,
			"leave staticRanges.*10.0.0.77"},
		"all namespaces": {ofTeamA, `namespaceSelector: {matchLabels: null}`, diff.Safe, "open to all namespaces"},
		"more namespaces": {ofTeamA,
			`namespaceSelector: {matchLabels: null, matchExpressions: [{key: team, operator: Exists}]}`,
			diff.Safe, "open to more namespaces: other"},
		"the nodes' LAN": {reused, `subnets: [{` + subnet + `}, {cidr: 192.0.2.0/24}]`, diff.Harmful,
			"192.0.2.0/24 contains 192.0.2.5 of node1"},
		"no address":     {reused, inSubnet(`exclude: [10.0.0.0/24]`), diff.Harmful, "the network is invalid"},
		"bypassed limit": {rdma, `{deviceClass: null, bandwidth: {egress: 1M}}`, diff.Harmful, "RDMA bypasses"},
		"held address":   {reused, inSubnet(`exclude: [10.0.0.77]`), diff.Safe, "outside the new ranges.*10.0.0.77"},
	} {
		t.Run(name, func(t *testing.T) {
			api := newFakeAPI(t, os.DevNull)
			before := editedNetwork(`{"namespaceSelector": {}}`).with(t, nil, test.network)
			class, config, err := before.startPod(t)
			require.NoError(t, err)
			api.runsPod(before, class, config)
			api.givePools()
			api.add("namespaces", `{apiVersion: v1, kind: Namespace, metadata: {name: other, labels: {team: b}}}`)
			api.patch("nodes", `{status: {addresses: [{type: InternalIP, address: 192.0.2.5}]}}`)
			api.add(v2alpha1.AddressResource, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverAddress,
  metadata: {name: data.10.0.0.77},
  spec: {network: data, address: 10.0.0.77, state: InUse, namespace: shop, pod: {name: other}}}`)
			n := api.diff(t, before, before.with(t, nil, test.patch))
			require.Regexp(t, test.want, fmt.Sprint(n.Effects))
			require.Equal(t, test.verdict, n.Verdict, n.Effects)
		})
	}
}

func TestDiffAcceptsOnlyWhatIsExpected(t *testing.T) {
	const renumbered = `subnets: [{cidr: 10.0.9.0/24, gateway: 10.0.9.1}]`
	for _, test := range []struct {
		patch, accept string
		verdict       diff.Verdict
	}{
		{renumbered, "data", diff.Safe},
		{renumbered, "data=subnets,routes", diff.Safe},
		{`{vlan: 7, ` + renumbered + `}`, "data=subnets", diff.Harmful},
		{`{pools: [c], ` + renumbered + `}`, "data", diff.Harmful},
		{`{namespaceSelector: {matchLabels: {team: b}}, ` + renumbered + `}`, "data", diff.Harmful},
	} {
		api := newFakeAPI(t, os.DevNull)
		before := editedNetwork(`{"namespaceSelector": {}}`).with(t, nil, routed)
		class, config, err := before.startPod(t)
		require.NoError(t, err)
		api.runsPod(before, class, config)
		api.givePools()
		after := before.with(t, nil, test.patch)
		require.Equal(t, diff.Harmful, api.diff(t, before, after).Verdict, test)
		n := api.diff(t, before, after, "--accept", test.accept)
		require.Equal(t, test.verdict, n.Verdict, "%v: %+v", test, n)
	}
}

func TestDiffReadsThePodsForAStrictPolicy(t *testing.T) {
	for drop, want := range map[string]diff.Verdict{"NET_RAW": diff.Safe, "CHOWN": diff.Harmful} {
		api := newFakeAPI(t, os.DevNull)
		before := editedNetwork(`{"namespaceSelector": {}}`).with(t, nil, routed)
		class, config, err := before.startPod(t)
		require.NoError(t, err)
		api.runsPod(before, class, config)
		api.givePools()
		api.patch("pods", `{spec: {containers: [{name: app, securityContext: {capabilities: {drop: [`+drop+`]}}}]}}`)
		n := api.diff(t, before, before.with(t, nil, `policy: {mode: Strict}`), "--accept", "data")
		require.Equal(t, want, n.Verdict, "%s: %+v", drop, n)
	}
}

func TestDiffNamesADrain(t *testing.T) {
	api := newFakeAPI(t, os.DevNull)
	before := editedNetwork(`{"namespaceSelector": {}}`).with(t, nil, routed)
	class, config, err := before.startPod(t)
	require.NoError(t, err)
	api.runsPod(before, class, config)
	api.givePools()
	api.patch(v2alpha1.NodeConfigResource, `{spec: {pools: [{name: a, filter: {pfNames: [eth0]}}]},
  status: {driverName: networkdriver.cilium.io, interfaces: [{name: eth0, mtu: 1500, vfs: 4, maxVFs: 8}]}}`)
	for mtu, want := range map[int]string{
		1500: "Network new: Safe", 9000: "eth0 gets the MTU 9000 only after these pods have stopped: pod shop/app",
	} {
		file := filepath.Join(t.TempDir(), "new.yaml")
		spec := fmt.Sprintf("{namespaceSelector: {}, vlan: 9, mtu: %d, device: {sriov: {ifName: eth0}}}", mtu)
		require.NoError(t, os.WriteFile(file, []byte(networkFile("new", spec)), 0o600))
		out, errOut, _ := api.run("diff", "-f", file)
		require.Contains(t, out, want, errOut)
	}
}
