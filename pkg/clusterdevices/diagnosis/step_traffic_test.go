// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// newTrafficDiagnoser has a running pod with the address 192.0.2.5, whose only event is 13 minutes old.
func newTrafficDiagnoser(e Event, conditions ...metav1.Condition) *diagnoser {
	now := time.Now()
	claim := &resourceapi.ResourceClaim{Status: resourceapi.ResourceClaimStatus{
		Allocation: &resourceapi.AllocationResult{
			Devices: resourceapi.DeviceAllocationResult{Results: make([]resourceapi.DeviceRequestAllocationResult, 1)},
		},
		Devices: []resourceapi.AllocatedDeviceStatus{{
			NetworkData: &resourceapi.NetworkDeviceData{IPs: []string{"192.0.2.5/24"}},
			Conditions: append(conditions, metav1.Condition{Type: "Ready", Status: "True", Reason: "Attached",
				Message: "in"}),
		}},
	}}
	device := inventory.Unpublished(inventory.Key{Driver: "d"}, inventory.UsesOf(claim)[inventory.Key{}])
	device.Problems = device.Problems[1:] // The first says that no slice has the device.
	device.Use.Network = "lan"
	e.Last = metav1.NewTime(now.Add(-13 * time.Minute))
	return &diagnoser{
		Diagnosis: &Diagnosis{
			Pod:    PodState{Namespace: "team"},
			Claims: []ClaimState{{Containers: []string{"app"}, Devices: []inventory.Device{device}}},
		},
		pod: &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "team"}}, drivers: []string{"d"}, events: []Event{e},
		claims: map[string]*resourceapi.ResourceClaim{"net": claim},
	}
}

func printTraffic(t *testing.T, e Event, conditions ...metav1.Condition) string {
	d := newTrafficDiagnoser(e, conditions...)
	d.checkTraffic()
	d.checkRisks()
	var out strings.Builder
	require.NoError(t, d.Print(&out, false, time.Now()))
	return out.String()
}

func TestNoticesOfDrops(t *testing.T) {
	dropped := func(reason, message string) metav1.Condition {
		return metav1.Condition{Type: "FramesDropped", Status: "True", Reason: reason, Message: message}
	}
	n := traffic.Notices{Ingress: 64}
	require.Regexp(t, `(?s)Nothing is missing.*has dropped 64 .*test the wiring: kubectl ndev connectivity lan -n team`,
		printTraffic(t, Event{}, dropped(n.Reason(), n.String())))
	n.SilentGateway = netip.MustParseAddr("192.0.2.1")
	require.Regexp(t,
		`Cause: .*GatewaySilent.*192.0.2.1 does not answer.*\nFix: .*router.*VLAN.*connectivity lan -n team`,
		printTraffic(t, Event{}, dropped(n.Reason(), n.String())))
	require.Regexp(t, `(?s)Cause: [^\n]*ForeignSource: "20 packets".*Also: .*GatewaySilent.*has dropped 64`,
		printTraffic(t, Event{}, dropped("ForeignSource", n.Before("20 packets"))))
}

func TestEventIsNoCauseOnceItIsContradicted(t *testing.T) {
	unrouted := func(address, why string) Event {
		return Event{Reason: "NotReachableFromNode", Message: "the node does not route " + address + ": " + why}
	}
	duplicate := metav1.Condition{Type: conditionUniqueAddresses, Status: "False", Reason: "DuplicateAddress"}
	healthy := func(reason string) metav1.Condition {
		return metav1.Condition{Type: conditionHealthy, Status: "True", Reason: reason}
	}
	lease := Event{Reason: reasonLeaseNotApplied, Message: "a route"}
	for _, c := range []struct {
		event     Event
		condition metav1.Condition
		isCause   bool
	}{
		{unrouted("192.0.2.5", traffic.AddressInUse), duplicate, true},
		{unrouted("192.0.2.5", traffic.AddressInUse), healthy("Healthy"), false},
		{unrouted("192.0.2.5", "it has no address in that subnet"), healthy("Healthy"), true},
		{unrouted("192.0.2.6", "it has no address in that subnet"), healthy("Healthy"), false},
		{lease, healthy(reasonLeaseNotApplied), true},
		{lease, healthy("Healthy"), false},
	} {
		out := printTraffic(t, c.event, c.condition)
		require.Equal(t, c.isCause, strings.Contains(out, c.event.Reason), out)
		require.Equal(t, c.isCause, strings.Contains(out, "Seen:  13m ago"), out)
	}
}

func TestWaitingPodSaysWhereToCapture(t *testing.T) {
	for manager, want := range map[string]string{"macvlan": "tcpdump -eni any udp port 67", "sr-iov": "on the switch"} {
		d := &Diagnosis{
			Missing: []Finding{{What: `"no DHCP server answered"`}},
			Claims: []ClaimState{{Devices: []inventory.Device{{Manager: manager,
				Use: &inventory.Use{Network: "lan", VLAN: 7}}}}},
		}
		var out strings.Builder
		require.NoError(t, d.Print(&out, false, time.Now()))
		require.Regexp(t, "On network lan, each attempt sends DHCP requests .* in VLAN 7; .*"+want, out.String())
	}
}

func TestKindsOfConditions(t *testing.T) {
	silent := func(gateway string) metav1.Condition {
		n := traffic.Notices{SilentGateway: netip.MustParseAddr(gateway)}
		return metav1.Condition{Type: "FramesDropped", Status: "True", Reason: n.Reason(), Message: n.String()}
	}
	lost := metav1.Condition{Type: conditionHealthy, Status: "False", Reason: "AddressLost"}
	const routes = `"routes": [{"to": "10.0.0.0/8", "via": "192.0.2.9"}]`
	for _, c := range []struct {
		config    string
		condition metav1.Condition
		want      Kind
	}{
		{`"joined": {` + routes + `}`, silent("192.0.2.9"), Fault},
		{`"joined": {}, ` + routes, silent("192.0.2.9"), Mistake},
		{`"joined": {"dhcp": {}}, ` + routes, silent("192.0.2.9"), Mistake},
		{`"joined": {"dhcp": {}}, ` + routes, silent("192.0.2.1"), Fault},
		{`"joined": {"slaac": {}}`, silent("fe80::1"), Fault},
		{`"joined": {"slaac": {}}`, lost, Fault},
		{`"joined": {}`, lost, Mistake},
	} {
		d := newTrafficDiagnoser(Event{}, c.condition)
		d.claims["net"].Status.Devices[0].Driver = "d"
		d.claims["net"].Status.Devices[0].Data = &runtime.RawExtension{
			Raw: []byte(`{"config": {"network": "lan", ` + c.config + `}}`),
		}
		d.checkTraffic()
		require.Len(t, d.Missing, 1)
		require.Equal(t, c.want, d.Missing[0].Kind(), c)
	}
}

func TestKindsOfRisks(t *testing.T) {
	const unrouted = "the node does not route 192.0.2.5: "
	duplicate := metav1.Condition{Type: conditionUniqueAddresses, Status: "False", Reason: "DuplicateAddress"}
	for e, want := range map[Event]Kind{
		{Reason: reasonNotReachable, Message: unrouted + "it has no address in that subnet"}: Fault,
		{Reason: reasonNotReachable, Message: unrouted + traffic.AddressInUse}:               Mistake,
		{Reason: reasonNoHostAddress, Message: "none"}:                                       Fault,
		{Reason: reasonLeaseNotApplied, Message: "a route"}:                                  Fault,
		{Reason: "NotBridgeable", Message: "a VF"}:                                           Mistake,
	} {
		d := newTrafficDiagnoser(e, duplicate)
		d.checkRisks()
		require.Len(t, d.Missing, 1)
		require.Equal(t, want, d.Missing[0].Kind(), e)
	}
	d := newTrafficDiagnoser(Event{})
	d.pod.Status.Phase = corev1.PodRunning
	d.pod.Spec.ReadinessGates = []corev1.PodReadinessGate{{ConditionType: multus.NetworkStatusGate}}
	d.checkRisks()
	require.Len(t, d.Missing, 1)
	require.Equal(t, Fault, d.Missing[0].Kind())
}
