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
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/problemtest"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// newTrafficDiagnoser has a running pod with the address 192.0.2.5, and a caller who may create pods.
func newTrafficDiagnoser(conditions ...metav1.Condition) *diagnoser {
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
	return &diagnoser{
		Diagnosis: &Diagnosis{
			Pod:    PodState{Namespace: "team"},
			Claims: []ClaimState{{Containers: []string{"app"}, Devices: []inventory.ListedDevice{device}}},
		},
		pod: &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "team"}}, drivers: []string{"d"},
		caller: caller{mayCreatePods: func(string) bool { return true }},
		claims: map[string]*resourceapi.ResourceClaim{"net": claim},
	}
}

func printTraffic(t *testing.T, conditions ...metav1.Condition) string {
	d := newTrafficDiagnoser(conditions...)
	d.checkTraffic()
	d.checkRisks()
	d.findNextSteps()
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
		printTraffic(t, dropped(n.Reason(), n.String())))
	n.SilentGateway = netip.MustParseAddr("192.0.2.1")
	require.Regexp(t,
		`Cause: .*GatewaySilent.*192.0.2.1 does not answer.*\nFix: .*router.*untagged.*connectivity lan -n team`,
		printTraffic(t, dropped(n.Reason(), n.String())))
	require.Regexp(t, `Cause: .*ForeignSource: .*192.0.2.1 does not answer.*has dropped 64 .*20 packets`,
		printTraffic(t, dropped("ForeignSource", n.Before("20 packets"))))
}

func TestOnlyWhoMayRunProbesIsToldTo(t *testing.T) {
	may := func(allowed bool) func(string) bool { return func(string) bool { return allowed } }
	use := &inventory.Use{Network: "lan", VLAN: 211}
	d := newTrafficDiagnoser()
	require.Regexp(t, `VLAN 211.*switches, test the wiring: kubectl ndev connectivity lan -n team$`, d.checkRouter(use))
	for _, d.caller = range []caller{{mayCreatePods: may(false)}, {isTenant: true, mayCreatePods: may(true)}} {
		require.Contains(t, d.checkRouter(use), "ask an administrator to test the wiring")
	}
}

func TestWaitingPodSaysWhereToCapture(t *testing.T) {
	for manager, want := range map[string]string{"macvlan": "tcpdump -eni any udp port 67", "sr-iov": "on the switch"} {
		d := newTrafficDiagnoser()
		d.Claims[0].Devices = []inventory.ListedDevice{{Driver: "d", Manager: manager, State: "Failed",
			Use: &inventory.Use{Network: "lan", VLAN: 7, Message: problem.NoDHCPServer.Mark("silence")}}}
		d.checkAttach()
		d.findNextSteps()
		var out strings.Builder
		require.NoError(t, d.Print(&out, false, time.Now()))
		require.Regexp(t, "On network lan, each attempt sends DHCP requests .* in VLAN 7; .*"+want, out.String())
	}
}

func TestKindsOfConditions(t *testing.T) {
	silent := func(gateway string) metav1.Condition {
		n := traffic.Notices{SilentGateway: netip.MustParseAddr(gateway)}
		return metav1.Condition{Type: "FramesDropped", Status: "True", Reason: n.Reason(),
			Message: problemtest.Reword(n.String())}
	}
	lost := metav1.Condition{Type: claimdevices.ConditionHealthy, Status: "False", Reason: "AddressLost"}
	const routes = `"routes": [{"to": "10.0.0.0/8", "via": "192.0.2.9"}]`
	for _, c := range []struct {
		config    string
		condition metav1.Condition
		want      Kind
	}{
		{`"joined": {` + routes + `}`, silent("192.0.2.9"), Fault},
		{`"joined": {` + routes + `}, ` + routes, silent("192.0.2.9"), Mistake},
		{`"joined": {}, ` + routes, silent("192.0.2.9"), Mistake},
		{`"joined": {"dhcp": {}}, ` + routes, silent("192.0.2.9"), Mistake},
		{`"joined": {"dhcp": {}}, ` + routes, silent("192.0.2.1"), Fault},
		{`"joined": {"slaac": {}}`, silent("fe80::1"), Fault},
		{`"joined": {"slaac": {}}`, lost, Fault},
		{`"joined": {}`, lost, Mistake},
		{`"joined": {}`, metav1.Condition{Type: "FramesDropped", Status: "True", Reason: "GatewaySilent"}, Fault},
	} {
		d := newTrafficDiagnoser(c.condition)
		d.networksRead = true
		d.claims["net"].Status.Devices[0].Driver = "d"
		d.claims["net"].Status.Devices[0].Data = &runtime.RawExtension{
			Raw: []byte(`{"config": {"network": "lan", ` + c.config + `}}`),
		}
		d.checkTraffic()
		require.Len(t, d.Missing, 1)
		require.Equal(t, c.want, d.Missing[0].Kind, c)
	}
}

func TestRemarksAreStateAndNotEvents(t *testing.T) {
	kinds := map[claimdevices.Weight][]Kind{claimdevices.Fault: {Fault}, claimdevices.Mistake: {Mistake}}
	kindsOf := func(d *diagnoser) (found []Kind) {
		d.checkRunning()
		for _, f := range d.Missing {
			found = append(found, f.Kind)
		}
		return found
	}
	for _, remark := range claimdevices.Remarks() {
		d := newTrafficDiagnoser(metav1.Condition{Type: claimdevices.ConditionHealthy, Status: "True", Reason: remark.Reason})
		require.Equal(t, kinds[remark.Weight], kindsOf(d), remark.Reason)
		d = newTrafficDiagnoser(metav1.Condition{Type: claimdevices.ConditionHealthy, Status: "True", Reason: "Healthy"})
		d.events = []Event{{Reason: remark.Reason, Message: "it has ended since"}}
		require.Empty(t, kindsOf(d), remark.Reason)
	}
}

func TestMissingNetworkStatusIsAFault(t *testing.T) {
	d := newTrafficDiagnoser()
	d.pod.Status.Phase = corev1.PodRunning
	d.pod.Spec.ReadinessGates = []corev1.PodReadinessGate{{ConditionType: multus.NetworkStatusGate}}
	d.checkRisks()
	require.Len(t, d.Missing, 1)
	require.Equal(t, Fault, d.Missing[0].Kind)
}
