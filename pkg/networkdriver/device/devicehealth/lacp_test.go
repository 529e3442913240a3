// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicehealth

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/kernel/lacp"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func lacpMember(name, netns string, index int) *tables.DRAAllocation {
	return &tables.DRAAllocation{
		DeviceName: name, PreparedDevice: &discoverytest.FakeDevice{Name: name},
		Attachment: &types.Attachment{NetNS: netns, IfIndex: index},
		Config:     types.DeviceConfig{Bond: &types.Bond{Mode: types.Bond8023AD}},
	}
}

// withoutPartner is a node on which no bond member has an LACP partner.
type withoutPartner struct{ Pods }

func (withoutPartner) FailedLinks(rows []*tables.DRAAllocation) (failed []FailedLink, _ error) {
	for _, row := range rows {
		failed = append(failed, FailedLink{row, lacp.ErrNoPartner})
	}
	return failed, nil
}

func TestNewBondHasTimeForLACP(t *testing.T) {
	var c carriers
	rows := []*tables.DRAAllocation{lacpMember("a", "pod", 1)}
	began := time.Now()
	for _, elapsed := range []time.Duration{0, examineInterval} {
		require.NoError(t, c.refresh(began.Add(elapsed), withoutPartner{}, rows))
		require.Empty(t, c.faults)
	}
	require.NoError(t, c.refresh(began.Add(2*examineInterval), withoutPartner{}, rows))
	require.Contains(t, c.faults["a"].Message, "its interface bond0_0 gets no LACP messages")
	require.True(t, stopsTraffic(c.faults["a"].Cause))
}

// A pod's bond is on a switch without LACP, then on two switches without MLAG, and then on one switch with LACP. Only
// the lab's kernel is known to have bonding.
func TestLabLACPProblems(t *testing.T) {
	testenv.LabPF(t)
	require.NoError(t, testenv.Command(t, "/proc/self/ns/net", "modprobe", "bonding", "max_bonds=0").Run())
	const bond = " up type bond mode 802.3ad miimon 100 lacp_rate fast"
	log := slog.New(slog.DiscardHandler)
	pod := testenv.NetNS(t)
	switches := testenv.NetNS(t)
	testenv.IP(t, pod, "link add name bond0"+bond,
		"link add name one index 101 master bond0 type veth peer name port1 netns "+switches,
		"link add name two index 102 master bond0 type veth peer name port2 netns "+switches)
	rows := []*tables.DRAAllocation{lacpMember("one", pod, 101), lacpMember("two", pod, 102)}
	await := func(want ...error) {
		t.Helper()
		require.EventuallyWithT(t, func(t *assert.CollectT) {
			failed, err := Kernel{log}.FailedLinks(rows)
			require.NoError(t, err)
			var problems []error
			for _, f := range failed {
				problems = append(problems, f.problem)
			}
			require.Equal(t, want, problems)
		}, 3*time.Minute, 200*time.Millisecond)
	}
	await(errNoCarrier, errNoCarrier)

	testenv.IP(t, switches, "link set port1 up", "link set port2 up")
	conn, err := rtlink.DialPath(log, pod)
	require.NoError(t, err)
	defer conn.Close()
	_, err = packet.AwaitCarrier(t.Context(), conn, &types.Attachment{IfName: "bond0"}, time.Minute)
	require.NoError(t, err, "the bond has a carrier, and may send through one member")
	await(lacp.ErrNoPartner, lacp.ErrNoPartner)

	testenv.IP(t, switches, "link add name switch1"+bond, "link add name switch2"+bond,
		"link set port1 down", "link set port1 master switch1", "link set port2 down", "link set port2 master switch2")
	await(lacp.ErrLeftOut)

	testenv.IP(t, switches, "link del switch2", "link set port2 down", "link set port2 master switch1")
	await()
}
