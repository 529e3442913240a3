// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func networkOf(t *testing.T, fields string) v2alpha1.CiliumNetworkDriverNetwork {
	t.Helper()
	n := network("n", 1, 400, nil)
	require.NoError(t, yaml.UnmarshalStrict([]byte("{"+fields+"}"), &n.Spec))
	return n
}

func TestCountAfterRangeHasMoved(t *testing.T) {
	n := networkOf(t, "subnets: [{cidr: 10.67.0.0/24, ranges: [{from: 10.67.0.100, to: 10.67.0.101}]}]")
	former := []*address{
		{addr: netip.MustParseAddr("10.67.0.10"), vlan: 400}, {addr: netip.MustParseAddr("10.67.0.11"), vlan: 400},
	}
	count(&n, slices.Values(former), 2, nil)
	require.Equal(t, []v2alpha1.NetworkSubnetStatus{{CIDR: "10.67.0.0/24", Used: 2, Free: 2}}, n.Status.Subnets)
	require.Equal(t, "2 IPv4", n.Status.Free)
	require.Empty(t, stillUsed(&n, slices.Values(former), apart), "another network's addresses outside the ranges")
}

// In a random subnet, the used, reserved and free addresses add up to the set, which the test enumerates itself.
func TestCountsAddUp(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		format := "10.0.0.%d"
		bits := 26
		last := 62
		if seed%2 == 1 {
			format = "FD00:0::%X"
			bits = 122
			last = 63
		}
		text := func(i int) string { return fmt.Sprintf(format, i) }
		var isSet [3][64]bool
		var spans [3][]v2alpha1.AddressRange // ranges, staticRanges and exclude
		for kind := range spans {
			for range random.IntN(3) {
				from := random.IntN(64)
				to := min(from+random.IntN(20), 63)
				spans[kind] = append(spans[kind], v2alpha1.AddressRange{From: text(from), To: text(to)})
				for i := from; i <= to; i++ {
					isSet[kind][i] = true
				}
			}
		}
		gateway := 1 + random.IntN(62)
		n := network("n", 1, 7, nil, fmt.Sprintf("%s/%d", text(0), bits))
		subnet := &n.Spec.Subnets[0]
		subnet.Gateway = text(gateway)
		subnet.Ranges = spans[0]
		subnet.StaticRanges = spans[1]
		for _, r := range spans[2] {
			subnet.Exclude = append(subnet.Exclude, r.From+"-"+r.To)
		}

		var size, outside int64
		var addresses []*address
		for i := 1; i <= last; i++ {
			isDynamic := (isSet[0][i] || len(spans[0]) == 0) && !isSet[1][i] && !isSet[2][i] && i != gateway
			if isDynamic {
				size++
			}
			if random.IntN(3) > 0 {
				continue
			}
			a := &address{addr: netip.MustParseAddr(text(i))}
			if random.IntN(4) == 0 {
				a.released = time.Now()
			}
			addresses = append(addresses, a)
			if !isDynamic {
				outside++
			}
		}
		count(&n, slices.Values(addresses), 0, nil)
		s := n.Status
		require.Equal(t, size, s.UsedAddresses+s.ReservedAddresses-outside+s.FreeAddresses, "seed %d: %+v", seed, *subnet)
		require.Equal(t, netip.MustParsePrefix(subnet.CIDR).String(), s.Subnets[0].CIDR, "the status is canonical")
	}
}

func TestReadyNamesSettingsWithoutEffect(t *testing.T) {
	const derive = "policyRouting: {derive: {nexthopNetAddrOffset: %d, routeDstPrefixLen: 16}}, subnets: [{cidr: '%s'}]"
	for fields, note := range map[string]string{
		fmt.Sprintf(derive, 1, "10.0.0.0/24"):                 "",
		fmt.Sprintf(derive, 255, "10.0.0.0/24"):               "derive has no effect in subnet 10.0.0.0/24: the next hop's offset",
		fmt.Sprintf(derive, 1, "fd00::/64"):                   "derive has no effect without an IPv4 subnet",
		"subnets: [{cidr: 10.0.0.0/24, exclude: [10.0.1.5]}]": "exclude 10.0.1.5 has no effect",
		"interface: {acceptRA: 1, forwarding: true}":          "acceptRA 1 has no effect with forwarding: write 2",
		"interface: {arpIgnore: 5}":                           "arpIgnore has no effect",
		"addressReuse: {mode: None, maxPerNamespace: 5}":      "maxPerNamespace has no effect",
		"subnets: [{cidr: 10.0.0.0/24, gateway: 10.0.0.1}, {cidr: 10.0.1.0/24}], routes: [{to: 10.9.0.0/16}]": "in subnet 10.0.1.0/24",
	} {
		n := networkOf(t, fields)
		setConditions(&n, nil, none, apart)
		ready := meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionReady)
		require.Equal(t, reasonReady, ready.Reason, ready.Message)
		require.Contains(t, ready.Message, note)
		require.Equal(t, note == "", ready.Message == "claims can join", ready.Message)
	}
}
