// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serving

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
)

func TestNode(t *testing.T) {
	const (
		ready     = `observedGeneration: 2, conditions: [{type: Ready, status: "True"}]`
		older     = `observedGeneration: 1, conditions: [{type: Ready, status: "True"}]`
		unhealthy = `problems: [{reason: PoolUnhealthy, pools: [lan]}]`
		empty     = `pools: [{name: vfs}, {name: lan, devices: 1}]`
		published = `pools: [{name: vfs, devices: 2, allocated: 2}, {name: lan, devices: 1}]`
		notReady  = `observedGeneration: 2, ` + published + `, conditions: [{type: Ready, `
	)
	for name, tt := range map[string]struct {
		status           string
		config, vfs, lan State
	}{
		"full":        {ready + ", " + published, Serves, Serves, Serves},
		"no status":   {"", Waiting, Waiting, Waiting},
		"older spec":  {older + ", " + empty, Waiting, Waiting, Serves},
		"not scanned": {ready + ", " + empty + ", problems: [{reason: InProgress}]", Waiting, Waiting, Serves},
		"empty pool":  {ready + ", " + empty, Serves, Failed, Serves},
		"no devices":  {ready + ", pools: [{name: vfs}, {name: lan}]", Failed, Failed, Failed},
		"new VFs":     {ready + ", " + empty + ", pfs: [{name: other, state: Changing}]", Waiting, Waiting, Serves},
		"later VFs":   {ready + ", " + empty + ", pfs: [{name: other, state: Waiting}]", Serves, Waiting, Serves},
		"NRI is off":  {notReady + `status: "False", reason: WaitingForNRI}]`, Failed, Failed, Failed},
		"drain":       {ready + ", " + published + ", pfs: [{name: ens1f0, state: Waiting}]", Serves, Serves, Serves},
		"keeps VFs":   {ready + ", " + published + ", problems: [{reason: ConfigNotMet}]", Failed, Serves, Serves},
		"pod's fault": {ready + ", " + published + ", problems: [{reason: DeviceFailed}]", Serves, Serves, Serves},
		"no carrier":  {ready + ", " + published + ", " + unhealthy, Serves, Serves, Failed},
		"starting":    {notReady + `status: "False", reason: Registering}]`, Waiting, Waiting, Waiting},
		"invalid":     {notReady + `status: "False", reason: InvalidConfig}]`, Failed, Serves, Serves},
		"no slices":   {notReady + `status: "False", reason: PublicationFailed}]`, Failed, Failed, Failed},
		"dead":        {notReady + `status: Unknown, reason: AgentGone}]`, Gone, Gone, Gone},
	} {
		config := &nodeConfig{}
		require.NoError(t, yaml.UnmarshalStrict([]byte(`{metadata: {generation: 2}, spec: {pools: [
  {name: vfs, filter: {pfNames: [ens1f0]}}, {name: lan, filter: {deviceManagers: [macvlan]}}]},
  status: {`+tt.status+`}}`), config), name)
		n := Of(config)
		require.Equal(t, []State{tt.config, tt.vfs, tt.lan},
			[]State{n.Config.State, n.Pools["vfs"].State, n.Pools["lan"].State}, name)
	}
}

func TestFailedPFNamesNoPod(t *testing.T) {
	config := &nodeConfig{}
	require.NoError(t, yaml.UnmarshalStrict([]byte(`status:
  pfs: [{entry: "sriov.ifaces[0]", name: ens1f0, state: Failed, message: its MTU waits for pod red/db; too many VFs}]
  problems: [{reason: ConfigNotMet, field: "sriov.ifaces[0].vfCount", interface: ens1f0, message: too many VFs}]
`), config))
	require.Equal(t, "too many VFs", NICs(config, func(poolfilter.Port) bool { return true }).String())
}

func TestNetwork(t *testing.T) {
	pools := map[string]Verdict{"good": {}, "bad": {State: Failed}}
	for spec, want := range map[string]string{
		"{}": "good", "{pools: [bad, good, other]}": "good", "{pools: [other]}": "", "{rails: [{pool: other}]}": "",
		"{rails: [{pool: good}, {pool: bad}]}": "bad", "{rails: [{pool: good}, {pool: other}]}": "other",
	} {
		parsed := &v2alpha1.CiliumNetworkDriverNetworkSpec{}
		require.NoError(t, yaml.UnmarshalStrict([]byte(spec), parsed))
		pool, verdict := Network(parsed, pools)
		require.Equal(t, want, pool, spec)
		require.Equal(t, want == "good" || want == "", verdict.State == Serves, spec)
	}
}

func TestVLANs(t *testing.T) {
	config := &nodeConfig{}
	require.NoError(t, yaml.UnmarshalStrict([]byte(`
spec:
  deviceManagerConfigs: {macvlan: {enabled: true, parents: [{ifName: eth0}, {ifName: eth1}, {ifName: absent}]}}
  pools:
  - {name: one, filter: {parentIfNames: [eth0, absent]}}
  - {name: both, filter: {parentIfNames: [eth0, eth1]}}
  - {name: other, filter: {parentIfNames: [eth1]}}
status:
  conditions: [{type: Ready, status: "True"}]
  pools: [{name: one, devices: 1}, {name: both, devices: 2}, {name: other, devices: 1}]
  problems:
  - {reason: ConfigNotMet, manager: macvlan, interface: absent, field: "macvlan.parents[2].ifName"}
  - {reason: VLANFiltered, manager: macvlan, interface: eth0, message: dropped, vlans: [{from: 1, to: 19}]}
  - {reason: VLANMaybeFiltered, manager: macvlan, interface: eth0, message: guess, vlans: [{from: 21, to: 21}]}`), config))
	dropped := Verdict{State: Failed, Cause: VLANBlocked, Detail: "dropped"}
	for spec, want := range map[string]Verdict{
		"{pools: [one]}": {}, "{pools: [one], vlan: 19}": dropped, "{pools: [one], vlan: 20}": {},
		"{pools: [one], vlan: 21}": {Warning: "guess"}, "{pools: [both], vlan: 19}": {Warning: "dropped"},
		"{pools: [one, other], vlan: 19}":                           {},
		"{rails: [{pool: one, vlan: 20}, {pool: other, vlan: 19}]}": {},
		"{rails: [{pool: one, vlan: 19}, {pool: other, vlan: 20}]}": dropped,
	} {
		parsed := &v2alpha1.CiliumNetworkDriverNetworkSpec{}
		require.NoError(t, yaml.UnmarshalStrict([]byte(spec), parsed))
		_, verdict := Of(config).Network(parsed, nil)
		require.Equal(t, want, verdict, spec)
	}
}

func TestFailureMustLast(t *testing.T) {
	var conditions []metav1.Condition
	now := time.Unix(1_000_000, 0)
	after := func(d time.Duration, generation int64, v Verdict) string {
		now = now.Add(d)
		tally := &Tally{}
		tally.Add(v, "n")
		Status{&conditions, generation, now}.Report(tally)
		require.Len(t, conditions, 2)
		return conditions[1].Type
	}
	failed := Verdict{State: Failed}
	require.Equal(t, "Reconciling", after(0, 1, Verdict{State: Waiting, Cause: Unmet, Detail: "pod red/db"}))
	require.NotContains(t, conditions[0].Message, "red/db")
	require.Equal(t, "Reconciling", after(time.Hour, 1, failed), "the wait for the agent does not count")
	require.Equal(t, "Reconciling", after(StallDelay-time.Second, 1, failed))
	require.Equal(t, "Stalled", after(time.Second, 1, failed))
	require.Equal(t, "Stalled", after(time.Second, 1, failed))
	require.Equal(t, "Reconciling", after(time.Second, 2, failed), "an edit gets a new chance")
}
