// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

type causes struct {
	fakeObserver
	reported []string
}

func (c *causes) NotPrepared(_ tables.ClaimRef, cause string) { c.reported = append(c.reported, cause) }

func TestClaimThatCannotBePreparedAgainSaysSo(t *testing.T) {
	// The record of this boot is invalid, so its device may still be in the pod.
	for boot, want := range map[string]int{"former": 2, testBoot: 0} {
		record := changed(func(r *types.Record) { r.BootID = boot })
		claim := newClaim("c", forPod("p"), with("net", "a"), fromClaim(`{"network":"gone"}`), recorded("a", record))
		r := newRestored(t, claimtest.NewAPI(claim))
		observer := &causes{fakeObserver: r.observed}
		r.Restorer = r.restorer
		r.restorer.Observer = observer
		require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c")}))
		_, err := r.Prepare(t.Context(), claim)
		require.Error(t, err)
		require.Len(t, observer.reported, want)
		if want > 0 {
			require.Contains(t, observer.reported[1], "network gone: there is none")
		}
	}
}

func TestChangedClass(t *testing.T) {
	const data = `{"network":"data","podIfName":"data"}`
	for _, test := range []struct {
		had, now string
		accepted bool
	}{
		{data, `{"network":"data","podIfName":"net1"}`, true},
		{data, `{"network":"other"}`, true},
		{data, `{"network":"data","driver":"vfio-pci"}`, true},
		{`{"vlan":5,"podIfName":"data"}`, `{"vlan":5,"podIfName":"net1"}`, true},
		{`{"vlan":5}`, `{"vlan":5,"podIfName":"net1"}`, true},
		{`{"vlan":5}`, `{"vlan":6}`, false},
		{`{"network":"data","rdma":true}`, data, false},
		{`{"network":"data","mac":"02:00:00:00:00:01"}`, data, false},
		{`{"network":"data","cni":{"plugin":"macvlan"}}`, data, false},
		{`{"vlan":5,"addresses":["192.0.2.1/24"]}`, `{"vlan":5}`, false},
		{`{"keepAddresses":true}`, `{"keepAddresses":true,"network":"data"}`, false},
		{`{"keepAddresses":true}`, `{"keepAddresses":true,"vlan":5}`, false},
	} {
		for _, rule := range []string{v2alpha1.ClaimsNetworkOnly, v2alpha1.ClaimsNone} {
			f := newFixture(t, "a")
			f.Networks.Rules["pool"] = rule
			f.Networks.Classes["class"] = []string{test.now}
			f.Networks.ByName["data"] = &types.Network{}
			_, err := f.Prepare(t.Context(), newClaim("c", with("net", "a"), fromClass(test.had)))
			if test.accepted && rule == v2alpha1.ClaimsNetworkOnly {
				assert.NoError(t, err, "%v", test)
			} else {
				assert.ErrorContains(t, err, "the class was changed since", "%s %v", rule, test)
			}
		}
	}
}

func TestEmptyValueHidesNoForgedParameter(t *testing.T) {
	const class = `{"vlan":100,"rdma":false}`
	for _, forged := range []string{`{"ipv4Addr":"10.0.0.1/24"}`, `{"rdma":true}`} {
		f := newFixture(t, "a")
		f.Networks.Rules["pool"] = v2alpha1.ClaimsNetworkOnly
		f.Networks.Classes["class"] = []string{class}
		_, err := f.Prepare(t.Context(),
			newClaim("c", with("net", "a"), fromClass(forged), fromClass(`{"ipv4Addr":""}`), fromClass(class)))
		assert.ErrorContains(t, err, "the class was changed since", forged)
	}
}

func TestReservationsOfLimits(t *testing.T) {
	reservations := func(name string, options ...claimOption) (keys []v2alpha1.AddressReservation) {
		f := newFixture(t, "a", "b")
		f.annotate("", "")
		f.Networks.ByName["lan"].Offer.Reserve = true
		claim := newClaim(name, append(options, forPod("p"), fromClass(`{"network":"lan"}`))...)
		claim.Annotations = map[string]string{resourceapi.ExtendedResourceClaimAnnotation: "true"}
		_, err := f.Prepare(t.Context(), claim)
		require.NoError(t, err)
		for _, row := range f.Rows() {
			keys = append(keys, *row.Config.Joined.Reservation)
		}
		return keys
	}
	want := []v2alpha1.AddressReservation{
		{Claim: "class", Request: "resources.limits"}, {Claim: "class", Request: "resources.limits", Ordinal: 1},
	}
	require.Equal(t, want, reservations("p-abcde", with("container-0-request-0", "a"), with("container-0-request-0", "b")))
	require.Equal(t, want, reservations("p-fghij", with("container-1-request-1", "a"), with("container-2-request-0", "b")))

	stored := v2alpha1.AddressReservation{Claim: "p-abcde", Request: "container-0-request-0"}
	beforeReboot := recorded("a", changed(func(r *types.Record) {
		r.Config = types.DeviceConfig{Network: "lan", Joined: &types.Network{Reservation: &stored}}
	}))
	require.Equal(t, stored, reservations("p-abcde", with(stored.Request, "a"), beforeReboot)[0], "a pod of release 0.7.0")
	require.Equal(t, want[0], reservations("p-fghij", with(stored.Request, "a"), beforeReboot)[0], "a forged record")
}
