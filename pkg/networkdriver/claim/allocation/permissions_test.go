// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"errors"
	"log/slog"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"go4.org/netipx"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// A pool restricts the parameters that a claim sets, but not those of its DeviceClass.
func TestMayAsk(t *testing.T) {
	var set netipx.IPSetBuilder
	set.AddPrefix(netip.MustParsePrefix("192.0.2.0/24"))
	given, err := set.IPSet()
	require.NoError(t, err)
	storage := &types.Network{Offer: &types.Offer{Subnets: []types.Subnet{{Prefix: netip.MustParsePrefix("192.0.2.0/24"), Addresses: given}}}}
	for _, tt := range []struct{ rule, claim, err string }{
		{v2alpha1.ClaimsAny, `{"vlan":5,"podIfName":"net1"}`, ""},
		{v2alpha1.ClaimsNetworkOnly, `{"network":"storage","podIfName":"net1"}`, ""},
		{v2alpha1.ClaimsNetworkOnly, `{"network":"storage"}`, ""},
		{v2alpha1.ClaimsNetworkOnly, `{"vlan":0}`, `request "net": parameters: vlan: claims may not choose the VLAN of devices of pool pool (its claims field is NetworkOnly); to fix it: ` +
			`name a network; a claim may set only network, addresses and podIfName`},
		{v2alpha1.ClaimsNetworkOnly, `{"network":"storage","addresses":["192.0.2.10"]}`, ""},
		{v2alpha1.ClaimsNetworkOnly, `{"addresses":["192.0.2.10/24"]}`, `request "net": parameters: addresses: claims may not choose the addresses of devices of pool pool ` +
			`(its claims field is NetworkOnly); to fix it: name a network; a claim may set only network, addresses and podIfName`},
		{v2alpha1.ClaimsNetworkOnly, `{"routes":[{"to":"2001:db8::/32","via":"fe80::1"}]}`, `request "net": parameters: routes: claims may not choose the routes of devices of pool pool ` +
			`(its claims field is NetworkOnly); to fix it: name a network; a claim may set only network, addresses and podIfName`},
		{v2alpha1.ClaimsAny, `{"driver":"vfio-pci"}`, ""},
		{v2alpha1.ClaimsNetworkOnly, `{"driver":"vfio-pci"}`, `request "net": parameters: driver: claims may not request userspace access to devices of pool pool ` +
			`(its claims field is NetworkOnly); to fix it: leave driver, rdma and vhost to the device class; a claim may set only network, addresses and podIfName`},
		{v2alpha1.ClaimsNone, `{}`, ""},
		{v2alpha1.ClaimsNone, `{"podIfName":"net1"}`, `request "net": parameters: claims may not have parameters for devices of pool pool (its claims field is None): ` +
			`only their device class may set them`},
		{"", `{}`, ""},
		{"", `{"vlan":5}`, `request "net": parameters: pool pool is not configured on this node any more, so claims may not set parameters for its devices`},
	} {
		t.Run(tt.rule+tt.claim, func(t *testing.T) {
			f := newFixture(t, "a")
			f.Networks.Rules["pool"] = tt.rule
			f.Networks.ByName["storage"] = storage
			_, err := f.Prepare(t.Context(), newClaim("c", with("net", "a"), fromClaim(tt.claim)))
			if tt.err == "" {
				require.NoError(t, err)
				return
			}
			require.EqualError(t, err, "prepare claim default/c: "+tt.err)
			require.Empty(t, f.Host.TakeCalls(), "nothing is touched")
			f.Networks.Classes["class"] = []string{`{"vlan":0}`, tt.claim}
			_, err = f.Prepare(t.Context(), newClaim("c", with("net", "a"), fromClass(`{"vlan":0}`), fromClass(tt.claim)))
			require.NoError(t, err, "a class may ask for it")
		})
	}
}

// The parameter cni.plugin must not let a restricted claim accept router advertisements.
func TestPluginOfRestrictedClaim(t *testing.T) {
	const plugin, joined = `{"cni":{"plugin":"macvlan"}}`, `{"network":"storage","cni":{"plugin":"macvlan"}}`
	for name, tt := range map[string]struct {
		rule, class     string
		inNetwork, want *int
	}{
		"restricted":        {v2alpha1.ClaimsNetworkOnly, `{}`, nil, new(0)},
		"network allows it": {v2alpha1.ClaimsNetworkOnly, `{}`, new(2), new(2)},
		"class allows it":   {v2alpha1.ClaimsNetworkOnly, plugin, nil, nil},
		"open pool":         {v2alpha1.ClaimsAny, `{}`, nil, nil},
	} {
		f := newFixture(t, "a")
		f.Networks.Rules["pool"] = tt.rule
		f.Networks.Classes["class"] = []string{tt.class}
		f.Networks.ByName["storage"] = &types.Network{Interface: types.InterfaceSettings{AcceptRA: tt.inNetwork}}
		_, err := f.Prepare(t.Context(), newClaim("c", with("net", "a"), fromClass(tt.class), fromClaim(joined)))
		require.NoError(t, err, name)
		require.Equal(t, tt.want, f.Rows()[0].Config.Joined.Interface.AcceptRA, name)
	}
	f := newFixture(t, "a")
	f.Networks.Rules["pool"] = v2alpha1.ClaimsNetworkOnly
	f.Networks.Classes["class"] = []string{`{"vlan":5}`}
	_, err := f.Prepare(t.Context(), newClaim("c", with("net", "a"), fromClass(`{"vlan":5}`), fromClaim(plugin)))
	require.ErrorContains(t, err, "cni.plugin: needs a network in pool pool")
}

// A claim that may not set vlan: 0 must not get an untagged device by omitting the network.
func TestUntaggedSegment(t *testing.T) {
	f := newFixture(t, "a")
	f.Networks.Rules["pool"] = v2alpha1.ClaimsNetworkOnly
	for _, claim := range []*resourceapi.ResourceClaim{newClaim("c", with("net", "a")), newClaim("c", with("net", "a"), fromClaim(`{"podIfName":"net1"}`))} {
		_, err := f.Prepare(t.Context(), claim)
		require.ErrorContains(t, err, `request "net": parameters: network: is needed for devices of pool pool`)
		require.Empty(t, f.Host.TakeCalls(), "nothing is touched")
	}
}

// Class parameters that are only in the claim's allocation are refused, because anyone who can write the claim's status
// can forge them. The class is not read if the pool allows all parameters.
func TestForgedClass(t *testing.T) {
	for _, rule := range []string{v2alpha1.ClaimsNetworkOnly, v2alpha1.ClaimsNone, ""} {
		f := newFixture(t, "a", "b")
		f.Networks.Rules["pool"] = rule
		f.Networks.Classes["class"] = []string{`{"podIfName":"net1"}`, `{ "vlan": 5 }`}
		f.Networks.Classes["other"] = []string{`{"vlan":6}`}
		forged := newClaim("c", with("net", "a"), withClass("more", "b", "other"), fromClass(`{"podIfName":"net1"}`, "net"), fromClass(`{"vlan":6}`, "net"))
		_, err := f.Prepare(t.Context(), forged)
		require.EqualError(t, err, `prepare claim default/c: request "net": parameters from the device class: "{\"vlan\":6}" is in the claim's allocation, and device class `+
			`class does not have it: the class was changed since, or the scheduler did not write the allocation; to fix it: delete the pods that use the claim, so that it is allocated again`)
		require.Empty(t, f.Host.TakeCalls(), "nothing is touched")

		// Parameters that differ from the class's only in whitespace are accepted. Each class is read once.
		good := newClaim("c", with("net/s", "a"), withClass("more", "b", "other"), fromClass(`{"podIfName":"net1"}`, "net"), fromClass(`{"vlan":5}`, "net/s"), fromClass(`{"vlan":6}`, "more"))
		f.Networks.ClassReads = 0
		_, err = f.Prepare(t.Context(), good)
		require.NoError(t, err)
		require.Equal(t, 2, f.Networks.ClassReads)
		require.Equal(t, []int{5, 6}, []int{f.Row("a").Config.VLAN(), f.Row("b").Config.VLAN()})
		// A prepared claim is not checked again.
		delete(f.Networks.Classes, "class")
		_, err = f.Prepare(t.Context(), good)
		require.NoError(t, err)
		require.NoError(t, f.Unprepare(t.Context(), good.UID))
		_, err = f.Prepare(t.Context(), good)
		require.ErrorContains(t, err, `"class" not found`)

		f.Networks.Classes["class"] = []string{`{"podIfName":"net1"}`, `{"vlan":5}`}
		f.Networks.Errors = []error{errors.New("connection refused")}
		_, err = f.Prepare(t.Context(), good)
		require.ErrorContains(t, err, "connection refused")
		require.False(t, admission.IsPermanent(err))
		_, err = f.Prepare(t.Context(), good)
		require.NoError(t, err)
	}
	f := newFixture(t, "a")
	_, err := f.Prepare(t.Context(), newClaim("c", with("net", "a"), fromClass(`{"vlan":6}`)))
	require.NoError(t, err)
	require.Zero(t, f.Networks.ClassReads)
}

// Reassignment checks the claim again for the next pod, and retries if the API server does not answer.
func TestReassignChecksClaimAgain(t *testing.T) {
	h := newReassigning(t, "a")
	storage := &types.Network{VLAN: 7}
	h.Networks.ByName["storage"] = storage
	var log testenv.LogBuffer
	h.Logger = slog.New(slog.NewTextHandler(&log, nil))
	joins := []claimOption{with("net", "a"), fromClaim(`{"network":"storage"}`)}
	first := h.prepareAndRun(newClaim("c", append(joins, forPod("first"))...), "first", "s1")
	h.Host.StartSandbox("second", "s2")
	h.Host.StopSandbox("s1")
	require.NoError(t, h.Executor.Detach(t.Context(), first))
	h.set(newClaim("c", append(joins, forPod("second"))...))

	delete(h.Networks.ByName, "storage")
	h.Host.TakeCalls()
	h.wait(15)
	require.Equal(t, first.PodUID, h.Row("a").PodUID)
	require.Empty(t, h.Host.TakeCalls(), "nothing is touched")
	require.Contains(t, log.String(), "network storage: there is none")
	require.Contains(t, h.Host.TakeEvents(), "second: FailedPrepare: reason Failed: prepare claim default/c: network storage: there is none")

	h.Networks.ByName["storage"] = storage
	h.Networks.Errors = []error{errors.New("connection refused")}
	h.wait(25)
	require.Contains(t, log.String(), "connection refused")
	require.Equal(t, "uid-second", string(h.Row("a").PodUID))
	require.Equal(t, "Attached", h.Row("a").Summary())
}

// Without a journal, Restore ignores claim status data with parameters that the claim may not set. It waits if the API
// server cannot answer that question.
func TestRestoreChecksPermissions(t *testing.T) {
	for name, tt := range map[string]struct {
		rule    string
		options []claimOption
		away    bool
		log     string
	}{
		"anything":       {v2alpha1.ClaimsAny, []claimOption{fromClaim(parameters)}, false, ""},
		"no such pool":   {"", []claimOption{fromClaim(parameters)}, false, ""},
		"not by a claim": {v2alpha1.ClaimsNetworkOnly, []claimOption{fromClaim(parameters)}, false, "vlan: claims may not choose the VLAN"},
		"no such class":  {v2alpha1.ClaimsNone, []claimOption{fromClass(`{"vlan":5,"podIfName":"net1" }`)}, false, "does not have it"},
		"by its class":   {v2alpha1.ClaimsNone, []claimOption{fromClass(parameters)}, true, ""},
		"not understood": {v2alpha1.ClaimsNone, []claimOption{fromClaim(`{"later":1}`)}, false, "unknown field"},
	} {
		t.Run(name, func(t *testing.T) {
			claim := newClaim("c", append([]claimOption{forPod("p"), with("net", "a"), recorded("a", goodRecord("a", "p"))}, tt.options...)...)
			r := newRestored(t, claimtest.NewAPI(claim))
			r.Networks.Rules["pool"] = tt.rule
			r.Networks.Classes["class"] = []string{`{"vlan":6}`}
			if tt.log == "" {
				r.Networks.Classes["class"] = []string{parameters}
			}
			if tt.away {
				r.Networks.Errors = []error{errors.New("connection refused")}
			}
			require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c")}))
			require.Equal(t, tt.away, r.log.Count("Cannot verify a device's claim status data") == 1)
			if tt.log == "" {
				require.Equal(t, 5, r.Row("a").Config.VLAN())
				return
			}
			require.Empty(t, r.Rows())
			require.Contains(t, r.log.String(), tt.log)
		})
	}
}

func TestRDMAAmongTenants(t *testing.T) {
	const parameters = `{"rdma":true,"vlan":7}`
	for _, c := range []struct {
		rule, mode             string
		allowed, soft, refused bool
		allowedByPool          bool
	}{
		{rule: v2alpha1.ClaimsNetworkOnly, mode: rdma.ModeShared, allowed: true, refused: true},
		{rule: v2alpha1.ClaimsNone, mode: rdma.ModeShared, allowed: true, refused: true},
		{rule: v2alpha1.ClaimsNone, mode: rdma.ModeShared, soft: true},
		{rule: v2alpha1.ClaimsNone, mode: rdma.ModeExclusive},
		{rule: v2alpha1.ClaimsAny, mode: rdma.ModeShared, refused: true},
		{rule: v2alpha1.ClaimsAny, mode: rdma.ModeShared, allowed: true},
		{rule: v2alpha1.ClaimsNetworkOnly, mode: rdma.ModeShared, allowedByPool: true},
		{rule: v2alpha1.ClaimsNone, mode: rdma.ModeShared, allowedByPool: true},
	} {
		f := newFixture(t)
		f.AddDevice(&claimtest.FakeDevice{Name: "a", RDMA: rdma.IBDevice{Name: "mlx5_3", Soft: c.soft}})
		f.Networks.Rules["pool"] = c.rule
		f.Networks.Classes["class"] = []string{parameters}
		f.Admission.SharedRDMA = c.allowed
		f.Admission.RDMAMode = func() (string, error) { return c.mode, nil }
		f.Admission.Pool = func(pool string) v2alpha1.CiliumNetworkDriverDevicePoolConfig {
			return v2alpha1.CiliumNetworkDriverDevicePoolConfig{AllowSharedRDMA: pool == "pool" && c.allowedByPool}
		}
		_, err := f.Prepare(t.Context(), newClaim("c", with("net", "a"), fromClass(parameters)))
		if c.refused {
			require.ErrorContains(t, err, "the node shares RDMA devices among all pods", "%+v", c)
			require.Empty(t, f.Host.TakeCalls())
		} else {
			require.NoError(t, err, "%+v", c)
		}
	}
}
