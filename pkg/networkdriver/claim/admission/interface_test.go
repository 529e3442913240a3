// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"net/netip"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// wantVF returns a request for the VF with that number, on the PF, with the parameters.
func wantVF(t *testing.T, number int, pf, parameters string) *wanted {
	t.Helper()
	config, err := types.ParseDeviceConfig([]byte(parameters))
	require.NoError(t, err)
	vf := discoverytest.VF(number)
	vf.PFName = pf
	return &wanted{
		request: vf.Kernel, name: vf.Name, config: config, asked: Asked{DeviceConfig: config},
		device: vf, entry: &tables.DRADevice{Name: vf.Name, Manager: vf.Manager, Dev: vf},
	}
}

func TestBonds(t *testing.T) {
	const bond, samePF = `{"bond":{"mode":"ActiveBackup"}`, `{"bond":{"mode":"ActiveBackup","allowSamePF":true}}`
	for name, c := range map[string]struct{ first, second, secondPF, err string }{
		"two PFs":          {bond + `,"vlan":5}`, bond + `,"vlan":6}`, "pf1", ""},
		"one PF":           {bond + `}`, bond + `}`, "pf0", "two members of bond0 are on PF pf0"},
		"one PF, allowed":  {samePF, samePF, "pf0", ""},
		"LACP on VFs":      {`{"bond":{"mode":"802.3ad"}}`, `{"bond":{"mode":"LACP"}}`, "pf1", "request physical NICs"},
		"one member":       {bond + `}`, `{}`, "pf1", "bond0 needs 2 to 8 devices, but has 1"},
		"two bonds of one": {bond + `}`, bond + `,"podIfName":"b"}`, "pf1", "needs 2 to 8 devices"},
		"other parameters": {bond + `}`, bond + `,"mtu":1400}`, "pf1", "only vlan may differ"},
	} {
		devices := []*wanted{wantVF(t, 0, "pf0", c.first), wantVF(t, 1, c.secondPF, c.second)}
		err := numberBondMembers(devices)
		if err == nil {
			err = checkBondUplinks(devices)
		}
		if c.err != "" {
			require.ErrorContains(t, err, c.err, name)
			require.True(t, IsPermanent(err), name)
			continue
		}
		require.NoError(t, err, name)
		require.Equal(t, []string{"bond0", "bond0_0"}, ifNames(devices[0].config, devices[0].device))
		require.Equal(t, []string{"bond0_1"}, ifNames(devices[1].config, devices[1].device))
	}
}

func TestPreferredRouteOnDHCPNetwork(t *testing.T) {
	w := wantVF(t, 0, "pf0", `{"network":"lan","routes":[{"to":"0.0.0.0/0","preferred":true}]}`)
	var err error
	w.config.Joined, err = withPreferredRoutes(&types.Network{DHCP: &v2alpha1.NetworkDHCP{}}, w.config.Routes)
	require.NoError(t, err)
	require.Len(t, w.config.MainRoutes(), 1, "the route conflicts with that of another interface")
	require.ErrorIs(t, partialChecker(Params{}).checkInterface(w), clusterranges.ErrUnknown)
}

func TestMACInUse(t *testing.T) {
	const mac = `{"mac":"02-00-5E-10-00-01"}`
	db := statedb.New()
	inventory, err := tables.NewDeviceTable(db)
	require.NoError(t, err)
	allocations, err := tables.NewAllocationTable(db)
	require.NoError(t, err)
	holder := wantVF(t, 0, "pf0", mac)
	txn := db.WriteTxn(inventory, allocations)
	_, _, err = inventory.Insert(txn, holder.entry)
	require.NoError(t, err)
	_, _, err = allocations.Insert(txn, &tables.DRAAllocation{
		DeviceName: holder.name, Pool: "pool", ClaimUID: "other", PreparedDevice: holder.device, Config: holder.config,
	})
	require.NoError(t, err)
	txn.Commit()
	c := partialChecker(Params{DB: db, Devices: inventory, Allocations: allocations})
	check := func(devices ...*wanted) error { return c.checkMACs(db.ReadTxn(), tables.ClaimRef{UID: "own"}, devices) }

	require.ErrorContains(t, check(wantVF(t, 1, "pf0", mac)), "mac: 02:00:5e:10:00:01 is in use")
	require.NoError(t, check(wantVF(t, 1, "pf1", mac)), "another PF")
	require.ErrorContains(t, check(wantVF(t, 1, "pf1", mac), wantVF(t, 2, "pf1", mac)), "is in use", "in one claim")
}

func TestInterfaceParametersNeedClaimsAny(t *testing.T) {
	for _, parameters := range []string{
		`{"mac":"02:00:00:00:00:01"}`, `{"mtu":1400}`, `{"bond":{"mode":"ActiveBackup"}}`, `{"ipv4Addr":"192.0.2.1/24"}`,
		`{"interfaceSysctlIPv4":{"proxy_arp":"1"}}`, `{"interfaceSysctlIPv6":{"accept_ra":"1"}}`,
		`{"network":"lan","routes":[{"to":"::/0","preferred":true}]}`,
	} {
		err := mayAsk(networkOnlyPools{}, "pool", wantVF(t, 0, "pf0", parameters).config, false)
		require.ErrorContains(t, err, "NetworkOnly", parameters)
	}
	static := wantVF(t, 0, "pf0", `{"network":"lan","ipv4Addr":"192.0.2.1"}`)
	require.NoError(t, mayAsk(networkOnlyPools{}, "pool", static.config, false))
}

func TestPreferredRoutesOfClaim(t *testing.T) {
	w := wantVF(t, 0, "pf0", `{"network":"lan","routes":[{"to":"0.0.0.0/0","preferred":true}]}`)
	subnet := types.Subnet{Prefix: netip.MustParsePrefix("192.0.2.0/24")}
	join := func() (err error) {
		network := &types.Network{Offer: &types.Offer{Subnets: []types.Subnet{subnet}, Routes: w.config.Routes}}
		w.config.Joined, err = withPreferredRoutes(network, w.config.Routes)
		return err
	}
	require.ErrorContains(t, join(), "must be the address of a router")
	subnet.Gateway = netip.MustParseAddr("192.0.2.1")
	require.NoError(t, join())
	require.Len(t, w.config.Joined.Offer.Routes, 1, "the claim's route replaces the network's")
	require.ErrorContains(t, partialChecker(Params{}).checkInterface(w), "Helm value clusterCIDRs")
	require.NoError(t, partialChecker(Params{KnowsCluster: func() bool { return true }}).checkInterface(w))
}
