// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tables

// LostLease reports whether the device is in use without the DHCP lease that its network requires. A bond stays in use
// while its member 0 is missing from the pod.
func (a *DRAAllocation) LostLease() bool {
	inUse := a.InService() || (a.Config.Bond != nil && a.LostFrom != "" && !a.State.Releasing())
	return inUse && a.Config.UsesDHCP() && a.Config.Lease() == nil
}
