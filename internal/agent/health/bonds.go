// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package health

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

// Bonds changes bonds in pods.
type Bonds interface {
	// FailOver makes one of the spares active if the failed interface is the active member of a bond. It reports
	// whether it did. All interfaces are in one pod.
	FailOver(failed *types.Attachment, spares []*types.Attachment) (bool, error)
}

// FailOver implements [Bonds].
func (k Kernel) FailOver(failed *types.Attachment, spares []*types.Attachment) (bool, error) {
	pod, err := rtlink.DialPath(k.Logger, failed.NetNS)
	if err != nil {
		return false, err
	}
	defer pod.Close()
	member, err := pod.ByIndex(failed.DeviceIndex())
	if err != nil || member == nil {
		return false, err
	}
	if state, inBond := member.Attrs().Slave.(*netlink.BondSlave); !inBond || state.State != netlink.BondStateActive {
		return false, nil
	}
	var errs []error
	for _, spare := range spares {
		// The kernel refuses a member without a carrier.
		if err = pod.SetActiveMember(member.Attrs().MasterIndex, spare.DeviceIndex()); err == nil {
			return true, nil
		}
		errs = append(errs, fmt.Errorf("activate interface %d: %w", spare.DeviceIndex(), err))
	}
	return false, errors.Join(errs...)
}

// failOver moves the traffic of each bond off a member that cannot pass traffic. The kernel does that only when the
// member loses its carrier, and a VF can keep its carrier while its PF has none. A needless failover costs little, so
// failOver does not wait for a condition to last.
func (m *Monitor) failOver(seen *observation) {
	if m.Bonds == nil || len(seen.bondPeers) == 0 {
		return
	}
	fails := func(name string) bool {
		return slices.ContainsFunc(seen.faults[name], func(f types.Fault) bool { return stopsTraffic(f.Cause) })
	}
	inPod := map[string]*types.Attachment{}
	for row := range m.Allocations.All(m.DB.ReadTxn()) {
		if row.Attachment != nil && !row.Attachment.Moved {
			inPod[row.DeviceName] = row.Attachment
		}
	}
	for name, peers := range seen.bondPeers {
		var spares []*types.Attachment
		for _, peer := range peers {
			if inPod[peer] != nil && !fails(peer) {
				spares = append(spares, inPod[peer])
			}
		}
		if inPod[name] == nil || !fails(name) || len(spares) == 0 {
			continue
		}
		if changed, err := m.Bonds.FailOver(inPod[name], spares); err != nil {
			m.Logger.Warn("Cannot make another member of a bond active; check the links of the other members",
				"device", name, "error", err)
		} else if changed {
			m.Logger.Info("Made another member of a bond active, because this one has failed", "device", name)
		}
	}
}

// bondPeers returns, for each member of a bond, the names of the other members.
func bondPeers(prepared map[string]*tables.DRAAllocation) map[string][]string {
	bonds := map[[2]string][]string{}
	for name, row := range prepared {
		if bond := row.Config.BondName(); bond != "" && !row.Releasing {
			key := [2]string{string(row.ClaimUID), bond}
			bonds[key] = append(bonds[key], name)
		}
	}
	peers := map[string][]string{}
	for _, members := range bonds {
		for i, name := range members {
			peers[name] = slices.Delete(slices.Clone(members), i, i+1)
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
