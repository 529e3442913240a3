// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import "github.com/cilium/networkdriver/pkg/problem"

// checkMACFree refuses a requested MAC address that the PF or another of its VFs has, including VFs that the driver
// does not manage. A VF that already has the address keeps it, so that a later duplicate cannot block its repair.
func checkMACFree(vf *virtFn, table map[int]VFSettings, mac string) error {
	if mac == "" || table[vf.id].MAC == mac {
		return nil
	}
	inUse := mac == vf.pf.mac
	for _, other := range table {
		inUse = inUse || other.MAC == mac
	}
	if inUse {
		return problem.Refusal(
			problem.Errorf("mac: %s is in use on PF %s", mac, vf.pf.ifName).Fix("choose another address"))
	}
	return nil
}
