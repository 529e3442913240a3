// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package connectivity

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
)

func TestLinkThatIsStillStarting(t *testing.T) {
	const s, never = time.Second, time.Hour
	for name, test := range map[string]struct {
		nodes                       int
		carrierAfter, forwardsAfter time.Duration
		// limit is in virtual time. want is the only finding, or empty.
		limit time.Duration
		want  string
	}{
		"at once":                  {3, 0, 0, 0, ""},
		"link training":            {3, 35 * s, 0, 40 * s, ""},
		"spanning tree":            {3, 0, 30 * s, 40 * s, ""},
		"both":                     {3, 35 * s, 65 * s, 75 * s, ""},
		"only a gateway to probe":  {1, 0, 30 * s, 40 * s, ""},
		"no carrier":               {3, never, 0, 50 * s, "node1 eth0: it has no carrier in its pod after 45s"},
		"a port that never passes": {3, 0, never, 60 * s, "node1 eth0: VLAN 1001 reaches no other node"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFabric(test.nodes, 1)
			f.rails[0][1].carrierAfter = test.carrierAfter
			f.rails[0][1].forwardsAfter = test.forwardsAfter
			report := f.test(t)
			require.LessOrEqual(t, f.took, test.limit)
			if test.want == "" {
				require.Empty(t, report.Findings)
				for _, p := range report.Ports {
					require.Equal(t, []Outcome{Passed, Passed, Passed}, []Outcome{p.Result, p.Gateway, p.FullMTU})
				}
				return
			}
			require.Len(t, report.Findings, 1)
			require.Contains(t, report.Findings[0].Message, test.want)
			require.Equal(t, test.nodes-1, report.Count(Passed))
		})
	}
}

func TestNICThatHasJustReturned(t *testing.T) {
	const noCarrier = "networkdriver.cilium.io/no-carrier"
	for name, test := range map[string]struct {
		taint         string
		lasts, waited time.Duration
		isUsable      bool
	}{
		"its carrier returns": {noCarrier, 45 * time.Second, 50 * time.Second, true},
		"it has no cable":     {noCarrier, time.Hour, healthWait, false},
		"another condition":   {"networkdriver.cilium.io/driver-gone", time.Hour, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				ports, err := awaitHealthyPorts(t.Context(), func() ([]*port, error) {
					d := inventory.ListedDevice{State: inventory.StateFree}
					if time.Since(began) < test.lasts {
						d.Problems = []inventory.DeviceProblem{{Kind: "taint", Name: test.taint, Effect: "NoSchedule"}}
					}
					p := &port{}
					p.findCandidates([]inventory.ListedDevice{d})
					return []*port{p}, nil
				}, io.Discard)
				require.NoError(t, err)
				require.Equal(t, test.isUsable, len(usable(ports)) == 1)
				require.Equal(t, test.waited, time.Since(began), "in virtual time")
			})
		})
	}
}
