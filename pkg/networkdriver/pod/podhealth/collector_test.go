// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podhealth

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// device is a running pod's device with one problem. The pod admin has NET_ADMIN.
type device struct {
	pod, namespace string
	// cause is a health condition if of is set, and otherwise another reason. Without one, the gateway is silent.
	cause, of string
	change    func(*tables.DRAAllocation)
}

// scrape returns the values that are not 0.
func scrape(t *testing.T, devices []device) map[string]float64 {
	db := statedb.New()
	allocations, err := tables.NewAllocationTable(db)
	require.NoError(t, err)
	faults, err := tables.NewHealthTable(db)
	require.NoError(t, err)
	txn := db.WriteTxn(allocations, faults)
	causes := map[string][]string{}
	for n, d := range devices {
		name := fmt.Sprint("vf", n)
		row := &tables.DRAAllocation{
			DeviceName: name, PodUID: kubetypes.UID(d.pod), ClaimUID: kubetypes.UID(name), ClaimNamespace: d.namespace,
			Attachment: &types.Attachment{}, Config: types.DeviceConfig{Network: "lan", Joined: &types.Network{}},
		}
		if d.change != nil {
			d.change(row)
		}
		_, _, err = allocations.Insert(txn, row)
		require.NoError(t, err)
		if d.cause != "" {
			causes[name] = []string{d.cause}
		}
		if d.of != "" {
			fault := tables.DeviceFault{Fault: types.Fault{Cause: types.Cause(d.cause), Of: d.of}}
			_, _, err = faults.Insert(txn, &tables.DeviceHealth{Device: name, Faults: []tables.DeviceFault{fault}})
			require.NoError(t, err)
		}
	}
	txn.Commit()
	c := &Collector{}
	c.Follow(Sources{
		DB: db, Allocations: allocations, Faults: faults,
		Causes: func(row *tables.DRAAllocation, _ []*tables.DRAAllocation) []string { return causes[row.DeviceName] },
		SilentGateway: func(i podinterface.Interface) netip.Addr {
			if causes[i.Stored().DeviceName] != nil {
				return netip.Addr{}
			}
			return netip.MustParseAddr(gateway)
		},
		Administers: func(pod kubetypes.UID) bool { return pod == "admin" },
	})
	registry := prometheus.NewPedanticRegistry()
	require.NoError(t, registry.Register(c))
	families, err := registry.Gather()
	require.NoError(t, err)
	values := map[string]float64{}
	for _, m := range families[0].GetMetric() {
		if value := m.GetGauge().GetValue(); value != 0 {
			values[m.GetLabel()[0].GetValue()+" "+m.GetLabel()[1].GetValue()] = value
		}
	}
	return values
}

const gateway = "192.0.2.1"

func TestWhatATenantCanCause(t *testing.T) {
	ownRoute := func(r *tables.DRAAllocation) { r.Config.Routes = []types.Route{{Via: netip.MustParseAddr(gateway)}} }
	noNetwork := func(r *tables.DRAAllocation) { r.Config = types.DeviceConfig{} }
	ownMAC := func(r *tables.DRAAllocation) { r.Config.MAC = "02:00:00:00:00:01" }
	ownMTU := func(r *tables.DRAAllocation) { r.Config.PodMTU = 4000 }
	ownPort := func(r *tables.DRAAllocation) { r.Config.BridgePort = &types.BridgePort{} }
	sameRouter := func(r *tables.DRAAllocation) {
		ownRoute(r)
		r.Config.Joined.Routes = []types.Route{{To: netip.MustParsePrefix("10.0.0.0/8"), Via: r.Config.Routes[0].Via}}
	}
	ofNIC := func(cause string, change func(*tables.DRAAllocation)) []device {
		return []device{{pod: "a", cause: cause, of: types.OfPF, change: change}}
	}
	for name, tt := range map[string]struct {
		devices []device
		want    string
		pods    float64
	}{
		"a dead router":          {[]device{{pod: "a"}, {pod: "b"}}, "GatewaySilent false", 2},
		"two devices of a pod":   {[]device{{pod: "a"}, {pod: "a"}}, "GatewaySilent false", 1},
		"the claim's own router": {[]device{{pod: "a", change: ownRoute}}, "GatewaySilent true", 1},
		"a chosen MAC address":   {[]device{{pod: "a", change: ownMAC}}, "GatewaySilent true", 1},
		"a pod with NET_ADMIN":   {[]device{{pod: "admin"}}, "GatewaySilent true", 1},
		"two tenants":            {[]device{{pod: "admin"}, {pod: "b", namespace: "b"}}, "GatewaySilent false", 2},
		"two without a network": {
			[]device{{pod: "a", change: noNetwork}, {pod: "b", namespace: "b", change: noNetwork}},
			"GatewaySilent true", 2,
		},
		"a pulled cable":        {[]device{{pod: "admin", cause: "NoCarrier", of: types.OfPF}}, "NoCarrier false", 1},
		"a NIC in the pod":      {[]device{{pod: "a", cause: "NoCarrier", of: types.OfVF}}, "NoCarrier false", 1},
		"a NIC that it changes": {[]device{{pod: "admin", cause: "NoCarrier", of: types.OfVF}}, "NoCarrier true", 1},
		"a dead DHCP server":    {[]device{{pod: "a", cause: "LeaseLost", of: types.OfVF}}, "LeaseLost false", 1},
		"the claim's own VLAN": {
			[]device{{pod: "a", cause: "VLANFiltered", of: types.OfPF, change: noNetwork}}, "VLANFiltered true", 1,
		},
		"one wrong route in two namespaces": {
			[]device{{pod: "a", change: ownRoute}, {pod: "b", namespace: "b", change: ownRoute}},
			"GatewaySilent true", 2,
		},
		"a route to the network's router": {[]device{{pod: "a", change: sameRouter}}, "GatewaySilent false", 1},
		"the network's MTU":               {ofNIC("MTUTooSmall", nil), "MTUTooSmall false", 1},
		"the claim's MTU":                 {ofNIC("MTUTooSmall", ownMTU), "MTUTooSmall true", 1},
		"a blocked uplink":                {ofNIC("BridgeFiltered", nil), "BridgeFiltered false", 1},
		"the claim's port":                {ofNIC("BridgeFiltered", ownPort), "BridgeFiltered true", 1},
		"the network's VLAN":              {ofNIC("VLANFiltered", nil), "VLANFiltered false", 1},
		"the claim's trunk":               {ofNIC("VLANFiltered", ownPort), "VLANFiltered true", 1},
		"a chosen MAC's lease":            {ofNIC("LeaseLost", ownMAC), "LeaseLost true", 1},
		"a link that is set down":         {[]device{{pod: "admin", cause: "InterfaceDown"}}, "InterfaceDown true", 1},
	} {
		require.Equal(t, map[string]float64{tt.want: tt.pods}, scrape(t, tt.devices), name)
	}
}

func TestWhatIsNotCounted(t *testing.T) {
	detach := func(r *tables.DRAAllocation) { r.Attachment = nil }
	require.Empty(t, scrape(t, []device{
		{pod: "tuned", cause: claimdevices.ReasonTuningAdjusted},
		{pod: "misaligned", cause: claimdevices.ReasonNUMAMisaligned},
		{pod: "waiting", cause: "NoCarrier", of: types.OfPF, change: detach},
	}))
}
