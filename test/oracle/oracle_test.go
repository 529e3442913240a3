// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package oracle

import (
	"flag"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

var (
	cases     = flag.Int("cases", 200, "The number of cases that the plugins must accept")
	firstSeed = flag.Uint64("seed", 1, "The seed of the first case")
	modules   = flag.Bool("modules", false, "Generate cases that need ipvlan, VLANs and VRFs")
)

// compare returns the differences that are not intended, and the names of those that are. The error is the plugins'.
func compare(t *testing.T, c *testCase, mistake func(*types.DeviceConfig)) (unlisted, listed []string, err error) {
	want, err := inSandbox(t, c, func(s *sandbox) error { return runPlugins(s, c) })
	if err != nil {
		return nil, nil, err
	}
	got, err := inSandbox(t, c, func(s *sandbox) error { return runDriver(s, c, mistake) })
	if err != nil {
		return []string{"only the driver refuses the pod: " + err.Error()}, nil, nil
	}
	all := maps.Clone(want)
	maps.Copy(all, got)
	for f := range all {
		if want[f] == got[f] {
			continue
		}
		if name := (difference{c, f, want, got}).intention(); name != "" {
			listed = append(listed, name)
		} else {
			unlisted = append(unlisted, fmt.Sprintf("%v: the plugins give %q, the driver %q", f, want[f], got[f]))
		}
	}
	slices.Sort(unlisted)
	slices.Sort(listed)
	return unlisted, slices.Compact(listed), nil
}

func TestSameAsPlugins(t *testing.T) {
	testenv.Privileged(t)
	tried := 0
	refused := 0
	counts := map[string]int{}
	for ; tried-refused < *cases; tried++ {
		seed := *firstSeed + uint64(tried)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c := generate(seed, *modules)
			unlisted, listed, err := compare(t, c, nil)
			if err != nil {
				refused++
				t.Log("The plugins refuse the case:", err)
			}
			if len(unlisted) > 0 {
				t.Errorf("%s\n%s", encode(c), strings.Join(unlisted[:min(len(unlisted), 6)], "\n"))
			}
			for _, name := range listed {
				counts[name]++
			}
		})
		require.Less(t, refused, 20+tried/4, "the plugins must accept most cases")
	}
	t.Logf("Compared %d cases; the plugins refused %d more. Cases by intended difference: %v", *cases, refused, counts)
}

// TestRareCases runs seeds beyond the standard ones: an IPv6 multipath route beside equal direct routes, the gateways
// of sbr with several addresses, and a default route through one of several subnets.
func TestRareCases(t *testing.T) {
	testenv.Privileged(t)
	for _, seed := range []uint64{581, 846, 863, 999, 1025, 1130} {
		unlisted, _, err := compare(t, generate(seed, false), nil)
		require.NoError(t, err)
		assert.Empty(t, unlisted, "seed %d", seed)
	}
}

// TestPriorityOrdersEqualIPv6Routes follows the manual's advice for the difference "Order of equal IPv6 routes".
func TestPriorityOrdersEqualIPv6Routes(t *testing.T) {
	testenv.Privileged(t)
	c := generate(581, false)
	changed := 0
	for _, a := range c.Attachments {
		for _, route := range a.ipam()["routes"].([]object) {
			if route["gw"] == nil {
				route["priority"] = 3000
				changed++
			}
		}
	}
	require.NotZero(t, changed)
	unlisted, listed, err := compare(t, c, nil)
	require.NoError(t, err)
	require.Empty(t, unlisted)
	require.NotContains(t, listed, "Order of equal IPv6 routes")
}

// TestMistakesAreCaught shows that the generator and the comparison notice a wrong sysctl, route order and table.
func TestMistakesAreCaught(t *testing.T) {
	testenv.Privileged(t)
	for name, m := range map[string]struct {
		// needs selects the cases that are worth trying.
		needs string
		apply func(*types.DeviceConfig)
	}{
		"the driver's own sysctls": {"", func(c *types.DeviceConfig) { c.CNI.Plugin = "" }},
		"routes in the order of arrival": {
			`/16.*Element.*/16.*"Order":\[1,0`, func(c *types.DeviceConfig) { c.CNI.Before = nil },
		},
		"sbr leaves the subnet in the main table": {"sbr", func(c *types.DeviceConfig) {
			if sbr := c.CNI.SourceRouting; sbr != nil {
				sbr.KeepSubnetRoutes = true
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			needs := regexp.MustCompile(m.needs)
			for seed := range uint64(200) {
				if c := generate(seed+1, false); needs.MatchString(encode(c)) {
					if unlisted, _, _ := compare(t, c, m.apply); len(unlisted) > 0 {
						t.Logf("Seed %d: %s", seed+1, unlisted[0])
						return
					}
				}
			}
			t.Error("none of the standard cases shows the mistake")
		})
	}
}
