// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"fmt"
	"net/netip"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// addressObject returns an address that a claim on the given node holds.
func addressObject(network, addr, node, claim string) *v2alpha1.CiliumNetworkDriverAddress {
	return &v2alpha1.CiliumNetworkDriverAddress{
		ObjectMeta: metav1.ObjectMeta{Name: network + "." + addr, Labels: map[string]string{v2alpha1.LabelNetwork: network}},
		Spec: v2alpha1.CiliumNetworkDriverAddressSpec{
			Network: network, Address: addr, State: v2alpha1.AddressInUse, Node: node, Namespace: "default", Request: "net", Device: "vf0",
			Claim: v2alpha1.AddressOwner{Name: claim, UID: claim}, Pod: v2alpha1.AddressOwner{Name: "pod-" + claim, UID: "pod-" + claim},
		},
	}
}

// reserve adds a reservation to the address, and marks it as Released if released is not zero.
func reserve(a *v2alpha1.CiliumNetworkDriverAddress, released time.Time) *v2alpha1.CiliumNetworkDriverAddress {
	a.Spec.Reservation = v2alpha1.AddressReservation{Claim: "net", Request: "net"}
	if !released.IsZero() {
		a.Spec.State = v2alpha1.AddressReleased
		a.Spec.ReleasedAt = metav1.NewTime(released)
	}
	return a
}

// TestAddressIndex checks the counts and the notifications as addresses are added, changed, deleted and listed again.
func TestAddressIndex(t *testing.T) {
	l := newAddressIndex()
	notified := map[string]int{}
	l.subscribers = append(l.subscribers, func(a *address) { notified[a.network+" "+a.node]++ })
	names := func(network string) (names []string) {
		for a := range l.ofNetwork(network) {
			names = append(names, a.name)
		}
		slices.Sort(names)
		return names
	}
	require.False(t, l.ready())
	require.NoError(t, l.store().Replace([]any{
		addressObject("a", "192.0.2.1", "n1", "c"), addressObject("a", "192.0.2.2", "n1", "c"),
		addressObject("b", "192.0.2.1", "n2", "d"),
	}, "1"))
	require.True(t, l.ready())
	require.Equal(t, []string{"a.192.0.2.1", "a.192.0.2.2"}, names("a"))
	require.Equal(t, 1, l.claimsOf("a"))
	require.Len(t, l.usedOn("n1"), 2)
	require.Equal(t, map[string]int{"a n1": 2, "b n2": 1}, notified)

	// One address is released and then taken over by another node.
	clear(notified)
	ahead := time.Now().Add(time.Hour)
	require.NoError(t, l.store().Update(reserve(addressObject("a", "192.0.2.1", "n1", "c"), ahead)))
	require.Len(t, l.usedOn("n1"), 1)
	require.Equal(t, 1, l.claimsOf("a"))
	require.True(t, l.byName["a.192.0.2.1"].released.Before(ahead),
		"a timestamp in the future does not extend the reservation")
	require.NoError(t, l.store().Update(reserve(addressObject("a", "192.0.2.1", "n2", "e"), time.Time{})))
	require.Equal(t, 2, l.claimsOf("a"))
	require.Len(t, l.usedOn("n2"), 2)
	require.Equal(t, map[string]int{"a n1": 3, "a n2": 1}, notified)

	require.NoError(t, l.store().Delete(addressObject("a", "192.0.2.2", "n1", "c")))
	require.Equal(t, []string{"a.192.0.2.1"}, names("a"))
	require.Empty(t, l.usedOn("n1"))
	clear(notified)
	require.NoError(t, l.store().Replace([]any{addressObject("b", "192.0.2.1", "n2", "d")}, "2"))
	require.Equal(t, map[string]int{"a n2": 1, "b n2": 2}, notified, "deleted addresses are reported too")
	require.Empty(t, names("a"))
	require.NoError(t, l.store().Delete(addressObject("b", "192.0.2.1", "n2", "d")))
	require.Zero(t, len(l.byName)+len(l.byNetwork)+len(l.byNode)+len(l.claims), "nothing is left")
}

// BenchmarkAddressIndex measures recounting a network's addresses after a change, and the memory per address.
func BenchmarkAddressIndex(b *testing.B) {
	const hosts = 101000
	l := newAddressIndex()
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	for i := range hosts {
		a := addressObject("storage", fmt.Sprintf("10.%d.%d.%d", i>>16, i>>8&255, i&255), fmt.Sprint("node", i%1000), fmt.Sprint("claim", i))
		a.UID = types.UID(fmt.Sprintf("00000000-0000-0000-0000-%012d", i))
		a.ResourceVersion = fmt.Sprint(i)
		if err := l.store().Update(a); err != nil {
			b.Fatal(err)
		}
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	n := network("storage", 0, 7, nil, "10.0.0.0/8")
	for b.Loop() {
		count(&n, l.ofNetwork("storage"), l.claimsOf("storage"), nil)
		setConditions(&n, nil, l.near(&n), apart)
	}
	if n.Status.UsedAddresses != hosts {
		b.Fatal(n.Status.UsedAddresses)
	}
	b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/hosts, "heap-B/address")
}

func TestOnlyNearbyAddressesAreWalked(t *testing.T) {
	l := newAddressIndex()
	for name, network := range map[string]string{
		"10.1.0.5": "own", "10.0.0.5": "around", "10.2.0.5": "around", "10.3.0.5": "far", "2001:db8::5": "far",
	} {
		l.put(name, &address{name: name, network: network, addr: netip.MustParseAddr(name)})
	}
	n := &v2alpha1.CiliumNetworkDriverNetwork{}
	n.Name = "own"
	n.Spec.Subnets = []v2alpha1.NetworkSubnet{{CIDR: "10.1.0.0/24"}}
	require.ElementsMatch(t, []*address{l.byName["10.0.0.5"], l.byName["10.2.0.5"]}, slices.Collect(l.near(n)))
	l.put("10.3.0.5", nil)
	l.put("2001:db8::5", nil)
	require.NotContains(t, l.spans, "far")
}
