// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicehealth

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// reportFailedMembers reports the bond members that cannot pass traffic. A needless failover costs little, so it does
// not wait for a condition to last.
func (m *Monitor) reportFailedMembers(seen *observation) {
	failed := sets.New[string]()
	for name := range seen.bondPeers {
		if slices.ContainsFunc(seen.faults[name], func(f types.Fault) bool { return stopsTraffic(f.Cause) }) {
			failed.Insert(name)
		}
	}
	m.FailedMembers(failed)
}

// bondPeers returns, for each member of a bond, the names of the other members.
func bondPeers(prepared map[string]*tables.DRAAllocation) map[string][]string {
	var members []*tables.DRAAllocation
	for _, row := range prepared {
		if row.Config.Bond != nil && !row.State.Releasing() {
			members = append(members, row)
		}
	}
	peers := map[string][]string{}
	for _, row := range members {
		for _, peer := range podinterface.Containing(row, members).Members {
			if peer != row {
				peers[row.DeviceName] = append(peers[row.DeviceName], peer.DeviceName)
			}
		}
	}
	return peers
}

// hasWorkingPeer reports whether another member of the device's bond works. A member counts as failed once a condition
// that stops its traffic has become active, and counts as working again as soon as that condition disappears.
func (m *Monitor) hasWorkingPeer(name string, seen *observation) bool {
	return slices.ContainsFunc(seen.bondPeers[name], func(peer string) bool {
		for cause, e := range m.devices[peer] {
			if e.active && e.gone.IsZero() && stopsTraffic(cause) {
				return false
			}
		}
		return true
	})
}

func stopsTraffic(cause types.Cause) bool { return rules[cause].evicts || rules[cause].hard }
