// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go4.org/netipx"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const chosenMAC = "02:00:5e:10:00:07"

// annotate gives all pods these annotations for the network lan, in a pool that restricts claims.
func (f *fixture) annotate(address, mac string) {
	var b netipx.IPSetBuilder
	b.AddRange(netipx.MustParseIPRange("192.0.2.10-192.0.2.19"))
	set, _ := b.IPSet()
	f.Networks.Rules["pool"] = v2alpha1.ClaimsNetworkOnly
	f.Networks.ByName["lan"] = &types.Network{AllowsChosenMAC: true, Offer: &types.Offer{
		Subnets: []types.Subnet{{Prefix: netip.MustParsePrefix("192.0.2.0/24"), Addresses: set}},
	}}
	f.Admission.ChoicesOf = func(context.Context, *tables.DRAAllocation) (map[string]podaddress.Choice, error) {
		return podaddress.Parse(&metav1.ObjectMeta{
			Annotations: map[string]string{podaddress.AddressKey("lan"): address, podaddress.MACKey("lan"): mac},
		}), nil
	}
}

func lanClaim(name, device string, options ...claimOption) *resourceapi.ResourceClaim {
	return newClaim(name,
		append([]claimOption{forPod("p"), with("net", device), fromClaim(`{"network":"lan"}`)}, options...)...)
}

func TestAnnotationsCountAsParameters(t *testing.T) {
	for _, parameters := range []string{`{"network":"lan"}`, `{"network":"lan","addresses":["192.0.2.12"]}`} {
		f := newFixture(t, "a")
		for _, address := range []string{"192.0.2.12/24", "edited after Prepare"} {
			f.annotate(address, chosenMAC)
			_, err := f.Prepare(t.Context(), lanClaim("c", "a", fromClaim(parameters)))
			require.NoError(t, err)
		}
		config := f.Row("a").Config
		assert.Equal(t, "[192.0.2.12-192.0.2.12]", fmt.Sprint(config.Joined.Offer.Subnets[0].Addresses.Ranges()))
		assert.Equal(t, chosenMAC, config.MAC)
		asked, err := types.ParseDeviceConfig([]byte(parameters))
		require.NoError(t, err)
		assert.Equal(t, asked, config.Asked())
	}
}

func TestWrongAnnotationsKeepThePodWaiting(t *testing.T) {
	noOptIn := func(f *fixture) { f.Networks.ByName["lan"].AllowsChosenMAC = false }
	for want, test := range map[string]struct {
		address, mac string
		option       claimOption
		change       func(*fixture)
	}{
		"must be an IP address":              {address: "192.0.2"},
		"choose an address in 192.0.2.0/24":  {address: "192.0.3.12"},
		"write only 192.0.2.12":              {address: "192.0.2.12/16"},
		"sets 192.0.2.13 and not 192.0.2.12": {address: "192.0.2.12", option: fromClaim(`{"addresses":["192.0.2.13"]}`)},
		"sets 02:00:00:00:00:01 and not":     {mac: chosenMAC, option: fromClaim(`{"mac":"02:00:00:00:00:01"}`)},
		"several devices on network lan":     {address: "192.0.2.12", option: with("second", "b")},
		"kubectl ndev set lan --allow-mac":   {mac: chosenMAC, change: noOptIn},
		"reserve 192.0.2.12 for that MAC": {address: "192.0.2.12", change: func(f *fixture) {
			f.Networks.ByName["lan"] = &types.Network{DHCP: &v2alpha1.NetworkDHCP{}}
		}},
		"request only one": {address: "192.0.2.12", change: func(f *fixture) {
			_, err := f.Prepare(t.Context(), lanClaim("other", "b"))
			require.NoError(t, err)
		}},
	} {
		f := newFixture(t, "a", "b")
		claim := lanClaim("c", "a")
		f.annotate(test.address, test.mac)
		if test.change != nil {
			test.change(f)
		}
		if test.option != nil {
			claim = lanClaim("c", "a", test.option)
		}
		_, err := f.Prepare(t.Context(), claim)
		assert.ErrorContains(t, err, want)
		assert.ErrorContains(t, err, "annotation lan.networkdriver.cilium.io/")
		assert.False(t, admission.IsPermanent(err), want)
		assert.Empty(t, f.Executor.RowsOfClaim(claim.UID), want)
	}
}

func TestWrongAddressIsReportedWhereItIsWritten(t *testing.T) {
	f := newFixture(t, "a")
	f.annotate("192.0.3.12", "")
	_, err := f.Prepare(t.Context(), lanClaim("c", "a"))
	assert.ErrorContains(t, err, "annotation lan.networkdriver.cilium.io/address: 192.0.3.12 is in none of")

	f = newFixture(t, "a")
	f.annotate("", chosenMAC)
	_, err = f.Prepare(t.Context(), lanClaim("c", "a", fromClaim(`{"addresses":["192.0.3.12"]}`)))
	require.ErrorContains(t, err, `request "net": network lan: parameters: addresses[0]: 192.0.3.12 is in none of`)
	assert.NotContains(t, err.Error(), "annotation")
}

func TestWrongRouteIsNotBlamedOnTheAnnotation(t *testing.T) {
	f := newFixture(t, "a")
	f.annotate("192.0.2.12", "")
	f.Networks.Rules["pool"] = v2alpha1.ClaimsAny
	routes := fromClaim(`{"routes":[{"to":"::/0","via":"2001:db8::1","preferred":true}]}`)
	_, err := f.Prepare(t.Context(), lanClaim("c", "a", routes))
	require.ErrorContains(t, err, `request "net": network lan: parameters: routes[0]`)
	assert.NotContains(t, err.Error(), "annotation")
}

func TestAnnotationSelectsTheSubnetOfARoute(t *testing.T) {
	f := newFixture(t, "a")
	f.Admission.KnowsCluster = func() bool { return true }
	prepare := func(address string) error {
		f.annotate(address, "")
		f.Networks.Rules["pool"] = v2alpha1.ClaimsAny
		offer := f.Networks.ByName["lan"].Offer
		offer.Subnets = append(offer.Subnets,
			types.Subnet{Prefix: netip.MustParsePrefix("198.51.100.0/24"), Addresses: &netipx.IPSet{}})
		routes := fromClaim(`{"routes":[{"to":"0.0.0.0/0","via":"192.0.2.1","preferred":true}]}`)
		_, err := f.Prepare(t.Context(), lanClaim("c", "a", routes))
		return err
	}
	err := prepare("")
	require.ErrorContains(t, err, "router for subnet 198.51.100.0/24")
	assert.False(t, admission.IsPermanent(err))
	require.NoError(t, prepare("192.0.2.12"))
}

func TestPodWaitsForAnAddressOfAStaticNetwork(t *testing.T) {
	for _, mac := range []string{"", chosenMAC} {
		f := newFixture(t, "a")
		f.annotate("", mac)
		f.Networks.ByName["lan"].Offer.Subnets[0].Addresses = &netipx.IPSet{}
		_, err := f.Prepare(t.Context(), lanClaim("c", "a"))
		require.ErrorContains(t, err, `request "net": network lan: parameters: addresses: the network has only staticRanges`)
		assert.False(t, admission.IsPermanent(err))
	}
}

func TestChoicesNeedThePoolsPermission(t *testing.T) {
	prepare := func(rule string, optIn bool, mac string, options ...claimOption) error {
		f := newFixture(t, "a")
		f.annotate("", mac)
		f.Networks.Rules["pool"] = rule
		f.Networks.ByName["lan"].AllowsChosenMAC = optIn
		f.Networks.Classes["lan"] = []string{`{"network":"lan"}`}
		options = append(options, with("net", "a"), fromClass(`{"network":"lan"}`))
		claim := newClaim("c", options...)
		claim.Spec.Devices.Requests = []resourceapi.DeviceRequest{
			{Name: "net", Exactly: &resourceapi.ExactDeviceRequest{DeviceClassName: "lan"}},
		}
		_, err := f.Prepare(t.Context(), claim)
		return err
	}
	inClaim := fromClaim(`{"mac":"` + chosenMAC + `"}`)
	assert.NoError(t, prepare(v2alpha1.ClaimsAny, true, chosenMAC))
	assert.ErrorContains(t, prepare(v2alpha1.ClaimsAny, false, chosenMAC), "--allow-mac")
	assert.ErrorContains(t, prepare(v2alpha1.ClaimsAny, false, "", inClaim), "--allow-mac")
	assert.NoError(t, prepare(v2alpha1.ClaimsNetworkOnly, true, "", inClaim))
	assert.ErrorContains(t, prepare(v2alpha1.ClaimsNetworkOnly, false, "", inClaim), "--allow-mac")
	assert.ErrorContains(t, prepare(v2alpha1.ClaimsNetworkOnly, true, "", inClaim, fromClaim(`{"mtu":1400}`)), "mtu")
	assert.NoError(t, prepare(v2alpha1.ClaimsNone, true, ""))
	assert.ErrorContains(t, prepare(v2alpha1.ClaimsNone, true, chosenMAC), "its claims field is None")
}

func TestNextPodWithOtherValuesWaits(t *testing.T) {
	h := newReassigning(t, "a")
	h.annotate("192.0.2.12", "")
	first := h.prepareAndRun(lanClaim("c", "a"), "p", "s1")
	h.Host.StopSandbox("s1")
	require.NoError(t, h.Executor.Detach(t.Context(), first))
	h.annotate("192.0.2.13", "")
	h.set(newClaim("c", forPod("next"), with("net", "a"), fromClaim(`{"network":"lan"}`)))
	h.Host.StartSandbox("next", "s2")
	h.wait(30)
	require.Contains(t, strings.Join(h.Host.TakeEvents(), "\n"), "still prepared with the other values of pod p")
	require.Nil(t, h.Row("a").Attachment)

	h.annotate("192.0.2.12", "")
	h.wait(120)
	require.Equal(t, "next", h.Row("a").PodName)
	require.NotNil(t, h.Row("a").Attachment)
}

func TestRestoreAnnotatedValues(t *testing.T) {
	addresses := []types.Address{{Addr: netip.MustParseAddr("192.0.2.12"), Bits: -1}}
	record := changed(func(r *types.Record) {
		r.Config = types.DeviceConfig{
			Network: "lan", Joined: &types.Network{OutsideRanges: true}, Addresses: addresses, MAC: chosenMAC,
			Annotated: &types.Annotated{Addresses: addresses, MAC: chosenMAC},
		}
		r.Version = 10
	})
	for _, optIn := range []bool{true, false} {
		r := newRestored(t, claimtest.NewAPI(lanClaim("c", "a", recorded("a", record))))
		r.Networks.Rules["pool"] = v2alpha1.ClaimsNetworkOnly
		r.Networks.ByName["lan"] = &types.Network{AllowsChosenMAC: optIn}
		require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c")}))
		require.Equal(t, optIn, len(r.Rows()) == 1, r.log.String())
	}
}

// refusingNode has devices that refuse what refuse returns an error for.
type refusingNode struct {
	admission.Node
	refuse func(types.DeviceConfig) error
}

func (n refusingNode) Validate(_ types.Device, config types.DeviceConfig) error {
	return n.refuse(config)
}

func TestRefusedMACIsReportedWhereItIsWritten(t *testing.T) {
	for _, refusesAll := range []bool{false, true} {
		f := newFixture(t, "a")
		f.annotate("", chosenMAC)
		f.Admission.Node = refusingNode{f.Admission.Node, func(config types.DeviceConfig) error {
			if config.MAC != "" {
				return errors.New("this card has a fixed address")
			} else if refusesAll {
				return errors.New("this card joins no network")
			}
			return nil
		}}
		_, err := f.Prepare(t.Context(), lanClaim("c", "a"))
		assert.Equal(t, refusesAll, admission.IsPermanent(err))
		if refusesAll {
			assert.ErrorContains(t, err, "parameters: this card joins no network")
		} else {
			assert.ErrorContains(t, err, "annotation lan.networkdriver.cilium.io/mac: this card has a fixed address")
		}
	}
}
