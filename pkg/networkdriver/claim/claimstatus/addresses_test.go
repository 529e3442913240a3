// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// attachedStatus returns the status of an attached device in the network.
func attachedStatus(t *testing.T, network types.Network, change func(*tables.DRAAllocation)) deviceStatus {
	row := &tables.DRAAllocation{
		DeviceName: "a", Pool: "p", PreparedDevice: &claimtest.FakeDevice{Name: "a"},
		Attachment: &types.Attachment{IfName: "net1"},
		Config:     types.DeviceConfig{Network: "lan", Joined: &network},
	}
	s, err := statusOf(row.With(change), testNode, testBoot, "")
	require.NoError(t, err)
	return s
}

func TestRenewalDoesNotChangeStatus(t *testing.T) {
	until := func(expires time.Time) deviceStatus {
		return attachedStatus(t, types.Network{DHCP: &v2alpha1.NetworkDHCP{}}, func(r *tables.DRAAllocation) {
			r.Config = r.Config.WithLease(&types.Lease{
				Address: netip.MustParsePrefix("192.0.2.50/24"), Server: netip.MustParseAddr("192.0.2.1"),
				Expires: expires,
			})
		})
	}
	s := until(time.Now())
	require.Equal(t, "interface net1 is in the pod; DHCP server 192.0.2.1 has leased 192.0.2.50/24 to it", s.Message)
	require.Equal(t, s, until(time.Now().Add(time.Hour)))
}

func TestStatusOfProbes(t *testing.T) {
	network := types.Network{Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.5/24")}}
	s := attachedStatus(t, network, func(r *tables.DRAAllocation) { r.Probe.Conflicts = "another host has it" })
	entries, err := configured(applyConfigOf(tables.ClaimRef{}, testDriver, []deviceStatus{s}, nil))
	require.NoError(t, err)
	require.True(t, meta.IsStatusConditionTrue(entries[0].Conditions, "Ready"))
	require.True(t, meta.IsStatusConditionFalse(entries[0].Conditions, "UniqueAddresses"))
	read, _ := statusesIn(entries, Owner{Driver: testDriver, Node: testNode})
	require.Equal(t, []deviceStatus{s}, read)

	s = attachedStatus(t, network, func(r *tables.DRAAllocation) { r.Probe.Skipped = "no broadcast" })
	require.Equal(t,
		"interface net1 is in the pod; its addresses were not probed for duplicates: no broadcast", s.Message)
	require.Len(t, s.conditions(), 1)

	userspace := func(r *tables.DRAAllocation) { r.Config.Userspace = true }
	require.Contains(t, attachedStatus(t, network, userspace).Message,
		"not probed for duplicates: the device has a userspace")
	network.Detection = v2alpha1.DetectionOff
	require.NotContains(t, attachedStatus(t, network, userspace).Message, "probed")
}

func TestLearnedAddressesAreNoEndpoints(t *testing.T) {
	s := attachedStatus(t, types.Network{}, func(r *tables.DRAAllocation) {
		r.Attachment.IPs = []string{"192.0.2.5/24"}
		r.Attachment.Learned = []string{"2001:db8::1/64", "fd00::1/64"}
	})
	entries, err := configured(applyConfigOf(tables.ClaimRef{}, testDriver, []deviceStatus{s}, nil))
	require.NoError(t, err)
	require.Equal(t, []string{"192.0.2.5/24"}, entries[0].NetworkData.IPs)
	require.True(t, meta.IsStatusConditionTrue(entries[0].Conditions, "LearnedAddresses"))
	require.Equal(t, "2001:db8::1/64 fd00::1/64",
		meta.FindStatusCondition(entries[0].Conditions, "LearnedAddresses").Message)
	read, _ := statusesIn(entries, Owner{Driver: testDriver, Node: testNode})
	require.Equal(t, []deviceStatus{s}, read, "a restarted agent would write the claim again")
}

func TestSpoofingIsReportedOnlyWhileItIsPossible(t *testing.T) {
	for _, reason := range []string{"", "OlderPod"} {
		s := attachedStatus(t, types.Network{}, func(r *tables.DRAAllocation) { r.Spoofing.Reason = reason })
		entries, err := configured(applyConfigOf(tables.ClaimRef{}, testDriver, []deviceStatus{s}, nil))
		require.NoError(t, err)
		require.Equal(t, reason != "", meta.IsStatusConditionTrue(entries[0].Conditions, "SpoofingPossible"))
		read, _ := statusesIn(entries, Owner{Driver: testDriver, Node: testNode})
		require.Equal(t, []deviceStatus{s}, read, "a restarted agent would write the claim again")
	}
}

func TestHealthyDeviceSaysWhatItLacksOfItsLease(t *testing.T) {
	healthy := healthOf(nil)
	partial := &types.Lease{NotApplied: "the router is not used"}
	require.Equal(t, healthy, healthy.withLease(&types.Lease{}))
	require.Equal(t, deviceHealth{"True", "LeaseNotApplied", partial.NotApplied}, healthy.withLease(partial))
	down := deviceHealth{"False", "NoCarrier", ""}
	require.Equal(t, down, down.withLease(partial))
}

func TestHealthyDeviceShowsItsWorstRemark(t *testing.T) {
	healthy := healthOf(nil)
	remarks := tables.Remarks{"TuningAdjusted": "rounded", "NotReachableFromNode": "no address"}
	require.Equal(t, healthy, healthy.withRemarks(nil))
	require.Equal(t, deviceHealth{"True", "NotReachableFromNode", "no address"}, healthy.withRemarks(remarks))
	down := deviceHealth{"False", "NoCarrier", ""}
	require.Equal(t, down, down.withRemarks(remarks))
}
