// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"go4.org/netipx"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Prepare resolves a device's network once, and applies its settings.
func TestPrepareAppliesNetwork(t *testing.T) {
	f := newFixture(t, "a", "b")
	storage := &types.Network{VLAN: 7, MTU: 9000}
	f.Networks.ByName["storage"] = storage
	claim := newClaim("c", with("net", "a"), with("other", "b"), fromClaim(`{"network":"storage","podIfName":"net1"}`, "net"))
	want := types.DeviceConfig{Network: "storage", PodIfName: "net1", Joined: storage}
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Equal(t, want, f.Row("a").Config)
	require.Equal(t, types.DeviceConfig{}, f.Row("b").Config)
	require.Equal(t, []ipam.Query{{Network: "storage", Namespace: "default", Pool: "pool"}}, f.Networks.Queries)

	// A prepared device is not affected by later changes to the network or to the pool's rule.
	f.Host.TakeCalls()
	delete(f.Networks.ByName, "storage")
	f.Networks.Rules["pool"] = v2alpha1.ClaimsNone
	_, err = f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Equal(t, want, f.Row("a").Config)
	require.Empty(t, f.Host.TakeCalls())

	f = newFixture(t, "a")
	_, err = f.Prepare(t.Context(), claim)
	require.EqualError(t, err, "prepare claim default/c: network storage: there is none")
	require.False(t, admission.IsPermanent(err), "the network may be created later")
	require.Empty(t, f.Host.TakeCalls())
}

// A device with a userspace driver needs no interface name. The application finds it by the claim's name in the pod.
func TestPrepareForUserspaceDriver(t *testing.T) {
	f := newFixture(t, "a", "b")
	claim := newClaim("c", with("net", "a"), with("user", "b"), fromClaim(`{"podIfName":"net1"}`, "net"), fromClaim(`{"driver":"vfio-pci","vlan":5}`, "user"))
	claim.Annotations = map[string]string{resourceapi.PodResourceClaimAnnotation: "nets"}
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Equal(t, "nets", f.Row("b").PodClaim)
	require.Empty(t, f.Row("a").PodClaim, "an agent that knows no drivers can read its journal entry")

	record := changed(func(r *types.Record) {
		r.Config = types.DeviceConfig{Driver: v2alpha1.DriverVFIO}
	})
	claim = newClaim("c", forPod("p"), with("net", "a"), fromClaim(`{"driver":"vfio-pci"}`), recorded("a", record))
	claim.Annotations = map[string]string{resourceapi.PodResourceClaimAnnotation: "nets"}
	r := newRestored(t, claimtest.NewAPI(claim))
	require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c")}))
	require.Equal(t, "nets", r.Row("a").PodClaim)
}

// If a pod requests an extended resource instead of a claim, its application finds the device by the resource name, as
// with a device plugin.
func TestPrepareForExtendedResource(t *testing.T) {
	f := newFixture(t, "a", "b", "c")
	f.Networks.Classes["red"], f.Networks.Classes["blue"] = nil, nil
	f.Networks.Resources = map[string]string{"red": "example.com/vf"}
	claim := newClaim("c", withClass("container-0-request-0", "a", "red"), withClass("container-1-request-0", "b", "blue"), withClass("container-1-request-1", "c", "red"),
		fromClass(`{"rdma":true}`, "container-0-request-0"), fromClass(`{"driver":"vfio-pci"}`, "container-1-request-0"))
	claim.Annotations = map[string]string{resourceapi.ExtendedResourceClaimAnnotation: "true"}
	f.Networks.Errors = []error{errors.New("connection refused")}
	_, err := f.Prepare(t.Context(), claim)
	require.ErrorContains(t, err, "connection refused")
	require.False(t, admission.IsPermanent(err))
	require.Empty(t, f.Host.TakeCalls())
	_, err = f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Equal(t, "example.com/vf", f.Row("a").PodClaim)
	require.Equal(t, "deviceclass.resource.kubernetes.io/blue", f.Row("b").PodClaim, "a class without a resource of its own")
	require.Empty(t, f.Row("c").PodClaim, "no userspace driver")

	record := changed(func(r *types.Record) {
		r.Config = types.DeviceConfig{RDMA: true}
	})
	claim = newClaim("c", forPod("p"), with("container-0-request-0", "a"), fromClass(`{"rdma":true}`), recorded("a", record))
	claim.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(podWith("p"), corev1.SchemeGroupVersion.WithKind("Pod"))}
	r := newRestored(t, claimtest.NewAPI(claim))
	pod := podWith("p")
	pod.Status.ExtendedResourceClaimStatus = &corev1.PodExtendedResourceClaimStatus{ResourceClaimName: "c", RequestMappings: []corev1.ContainerExtendedResourceRequest{
		{ContainerName: "app", ResourceName: "example.com/other", RequestName: "container-0-request-1"},
		{ContainerName: "app", ResourceName: "example.com/vf", RequestName: "container-0-request-0"},
	}}
	require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{pod}))
	require.Equal(t, "example.com/vf", r.Row("a").PodClaim)
}

// Restore ignores claim status data with a configuration that the device does not support.
func TestRestoreUnsupportedConfiguration(t *testing.T) {
	record := goodRecord("dummy0", "p")
	r := newRestored(t, claimtest.NewAPI(newClaim("c", forPod("p"), with("net", "dummy0"), fromClaim(parameters), recorded("dummy0", record))))
	require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c")}))
	require.Empty(t, r.Rows())
	require.Contains(t, r.log.String(), "the device cannot have been prepared for the record's configuration: vlan: a dummy device has no VLAN filter")
}

// A claim may request static IPs. Prepare rejects those that the network does not allow before it changes anything.
func TestPrepareStaticIPs(t *testing.T) {
	subnet := netip.MustParsePrefix("192.0.2.0/24")
	var set netipx.IPSetBuilder
	set.AddPrefix(subnet)
	given, err := set.IPSet()
	require.NoError(t, err)
	f := newFixture(t, "a", "b")
	f.Networks.ByName["storage"] = &types.Network{Offer: &types.Offer{Subnets: []types.Subnet{{Prefix: subnet, Addresses: given}}}}
	_, err = f.Prepare(t.Context(), newClaim("c", with("net", "a"), fromClaim(`{"network":"storage","addresses":["198.51.100.1"]}`)))
	require.EqualError(t, err, `prepare claim default/c: request "net": network storage: parameters: addresses[0]: 198.51.100.1 is in none of the network's subnets for this node; to fix it: `+
		`choose an address in 192.0.2.0/24 (permanent: trying again does not help)`)
	require.Empty(t, f.Host.TakeCalls())
	for _, parameters := range []string{`{"network":"storage","addresses":["192.0.2.10"]}`, `{"addresses":["192.0.2.10/24"]}`} {
		_, err = f.Prepare(t.Context(), newClaim("c", with("net", "a"), with("other", "b"), fromClaim(parameters)))
		require.EqualError(t, err, `prepare claim default/c: request "other": parameters: addresses: 192.0.2.10 is already used by request "net" `+
			`(permanent: trying again does not help)`)
		require.Empty(t, f.Host.TakeCalls())
	}
	_, err = f.Prepare(t.Context(), newClaim("c", with("net", "a"), fromClaim(`{"network":"storage","addresses":["192.0.2.10"]}`)))
	require.NoError(t, err)
	require.Equal(t, addresses("192.0.2.10"), f.Row("a").Config.Addresses)
	require.True(t, f.Row("a").Config.Joined.Offer.Subnets[0].Certain, "nothing else is to be chosen")
}

// The key of an address reservation is the same for the next pod with the same name, regardless of the claim's name and
// of the alternative and devices that are allocated.
func TestPrepareReservationKey(t *testing.T) {
	made := func(c *resourceapi.ResourceClaim) {
		c.Annotations = map[string]string{resourceapi.PodResourceClaimAnnotation: "nics"}
	}
	for name, tt := range map[string]struct {
		claim *resourceapi.ResourceClaim
		of    string
	}{
		"made from a template": {newClaim("db-0-nics-x7k2p", made, with("net", "b"), with("net", "a"), with("other/vf", "c"), fromClaim(`{"network":"storage"}`)), "nics"},
		"named":                {newClaim("c", with("net", "b"), with("net", "a"), with("other/dummy", "c"), fromClaim(`{"network":"storage"}`)), "c"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, "a", "b", "c")
			f.Networks.ByName["storage"] = &types.Network{Offer: &types.Offer{Reserve: true}}
			_, err := f.Prepare(t.Context(), tt.claim)
			require.NoError(t, err)
			for device, want := range map[string]v2alpha1.AddressReservation{
				"b": {Claim: tt.of, Request: "net"}, "a": {Claim: tt.of, Request: "net", Ordinal: 1}, "c": {Claim: tt.of, Request: "other"},
			} {
				require.Equal(t, &want, f.Row(device).Config.Joined.Reservation)
			}
		})
	}
	f := newFixture(t, "a")
	f.Networks.ByName["storage"] = &types.Network{Offer: &types.Offer{}}
	_, err := f.Prepare(t.Context(), newClaim("c", with("net", "a"), fromClaim(`{"network":"storage"}`)))
	require.NoError(t, err)
	require.Nil(t, f.Row("a").Config.Joined.Reservation, "the network reserves no addresses")
}

// A device that a failed Prepare left behind is released with the configuration of that attempt.
func TestNetworkChangesBetweenTries(t *testing.T) {
	f := newFixture(t, "a")
	f.Networks.ByName["storage"] = &types.Network{VLAN: 7}
	claim := newClaim("c", with("net", "a"), fromClaim(`{"network":"storage"}`))
	errTest := errors.New("test")
	f.Status.Fail = errTest
	f.Host.Fail["free a"] = errTest
	_, err := f.Prepare(t.Context(), claim)
	require.ErrorIs(t, err, errTest)
	require.True(t, f.Row("a").State.Releasing())

	f.Status.Fail = nil
	f.Host.Fail = map[string]error{}
	f.Host.TakeCalls()
	f.Networks.ByName["storage"] = &types.Network{VLAN: 8}
	_, err = f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Equal(t, 8, f.Row("a").Config.VLAN())
	require.Equal(t, []string{"return a", "free a", "setup a"}, f.Host.TakeCalls())
}

// A device is not prepared again while its link is being recreated, because the next link would be mistaken for the
// recreated one.
func TestPrepareDuringRebind(t *testing.T) {
	f := newFixture(t, "a")
	claim := newClaim("c", with("net", "a"))
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	f.Insert(f.Row("a").With(func(r *tables.DRAAllocation) { r.Advance(tables.BeginRelease); r.IndexBeforeRebind = 7 }))
	f.Host.TakeCalls()
	_, err = f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Equal(t, []string{"return a", "free a", "setup a"}, f.Host.TakeCalls())
	require.Zero(t, f.Row("a").IndexBeforeRebind)
}

// Without a journal, Restore accepts the network in claim status data only if it matches the real network. Anyone who
// can write a claim's status could otherwise choose any VLAN.
func TestRestoreNetwork(t *testing.T) {
	record := changed(func(r *types.Record) {
		r.Config = types.DeviceConfig{Network: "storage", Joined: &types.Network{VLAN: 7}}
	})
	for name, tt := range map[string]struct {
		network *types.Network
		asked   string
		log     string
	}{
		"the same":      {&types.Network{VLAN: 7}, `{"network":"storage"}`, ""},
		"with routes":   {&types.Network{VLAN: 7, Routes: make([]types.Route, 1)}, `{"network":"storage"}`, ""},
		"mode Report":   {&types.Network{VLAN: 7, Detection: "Report"}, `{"network":"storage"}`, ""},
		"another":       {&types.Network{VLAN: 8}, `{"network":"storage"}`, "the record differs from network storage as it is now"},
		"gone":          {nil, `{"network":"storage"}`, "the record's network cannot be compared: network storage: there is none"},
		"not asked for": {&types.Network{VLAN: 7}, `{"network":"other"}`, "the record's configuration is not what the claim asks for"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRestored(t, claimtest.NewAPI(newClaim("c", forPod("p"), with("net", "a"), fromClaim(tt.asked), recorded("a", record))))
			if tt.network != nil {
				r.Networks.ByName["storage"] = tt.network
			}
			require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c")}))
			if tt.log == "" {
				require.Equal(t, 7, r.Row("a").Config.VLAN())
				require.Empty(t, r.Networks.Retained)
				return
			}
			require.Empty(t, r.Rows())
			require.Equal(t, []string{"uid-c a"}, r.Networks.Retained, "its pod may use the addresses that it has")
			require.Contains(t, r.log.String(), tt.log)
			reserved, _ := r.restorer.Reservations.Get()
			require.JSONEq(t, tt.asked, `{"network":"`+reserved["a"].Network+`"}`, "the claim's network, not the record's")
		})
	}
}

// Restore accepts the addresses and routes in claim status data if the claim requests them.
func TestRestoreInlineIPConfiguration(t *testing.T) {
	const parameters = `{"addresses":["192.0.2.10/24"],"routes":[{"to":"10.0.0.0/8","via":"192.0.2.1","metric":7}]}`
	config, err := types.ParseDeviceConfig([]byte(parameters))
	require.NoError(t, err)
	record := changed(func(r *types.Record) { r.Config = config })
	for asked, log := range map[string]string{
		parameters:                        "",
		`{"addresses":["192.0.2.11/24"]}`: "the record's configuration is not what the claim asks for",
		`{"network":"storage"}`:           "the record's configuration is not what the claim asks for",
	} {
		r := newRestored(t, claimtest.NewAPI(newClaim("c", forPod("p"), with("net", "a"), fromClaim(asked), recorded("a", record))))
		require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c")}))
		if log == "" {
			require.Equal(t, config, r.Row("a").Config)
			continue
		}
		require.Empty(t, r.Rows())
		require.Contains(t, r.log.String(), log)
	}
}

// Prepare refuses duplicate routes in a pod's main table before it changes anything.
func TestPrepareEqualRoutes(t *testing.T) {
	route := types.Route{To: netip.MustParsePrefix("10.0.0.0/8")}
	f := newFixture(t, "a", "b")
	f.Networks.ByName["storage"] = &types.Network{Offer: &types.Offer{Routes: []types.Route{route},
		Subnets: []types.Subnet{{Prefix: netip.MustParsePrefix("192.0.2.0/24"), Gateway: netip.MustParseAddr("192.0.2.1")}}}}
	policy := *f.Networks.ByName["storage"]
	policy.PolicyRouting = true
	f.Networks.ByName["policy"] = &policy
	const storage = `{"network":"storage"}`
	const already = `routes: request "one" of claim default/c already has a route to 10.0.0.0/8 with the same metric; to fix it: use another metric, or a network with policyRouting`
	byHand := func(metric string) string {
		return `{"addresses":["198.51.100.10/24"],"routes":[{"to":"10.0.0.0/8","via":"198.51.100.1","metric":` + metric + `}]}`
	}
	for name, tt := range map[string]struct {
		claim *resourceapi.ResourceClaim
		err   string
	}{
		"two devices of a request": {newClaim("c", with("net", "a"), with("net", "b"), fromClaim(storage)),
			`request "net": routes: two devices of this one request would have a route to 10.0.0.0/8; a network with policyRouting gives each its own table`},
		"with tables of their own": {newClaim("c", with("net", "a"), with("net", "b"), fromClaim(`{"network":"policy"}`)), ""},
		"two requests":             {newClaim("c", with("one", "a"), with("two", "b"), fromClaim(storage)), `request "two": ` + already},
		"one of them inline":       {newClaim("c", with("one", "a"), with("two", "b"), fromClaim(storage, "one"), fromClaim(byHand("0"), "two")), `request "two": ` + already},
		"another metric":           {newClaim("c", with("one", "a"), with("two", "b"), fromClaim(storage, "one"), fromClaim(byHand("7"), "two")), ""},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := f.Prepare(t.Context(), tt.claim)
			if tt.err == "" {
				require.NoError(t, err)
				require.NoError(t, f.Unprepare(t.Context(), tt.claim.UID))
				f.Host.TakeCalls()
				return
			}
			require.EqualError(t, err, "prepare claim default/c: "+tt.err+" (permanent: trying again does not help)")
			require.Empty(t, f.Host.TakeCalls())
		})
	}
	t.Run("two claims", func(t *testing.T) {
		_, err := f.Prepare(t.Context(), newClaim("c", forPod("p"), with("one", "a"), fromClaim(byHand("0"))))
		require.NoError(t, err)
		f.Host.TakeCalls()
		_, err = f.Prepare(t.Context(), newClaim("d", forPod("p"), with("two", "b"), fromClaim(storage)))
		require.EqualError(t, err, `prepare claim default/d: request "two": `+already+" (permanent: trying again does not help)")
		require.Empty(t, f.Host.TakeCalls())
		_, err = f.Prepare(t.Context(), newClaim("d", forPod("q"), with("two", "b"), fromClaim(storage)))
		require.NoError(t, err, "another pod has another table")
	})
}
