// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tables

import (
	"fmt"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// ConfigWithInterfaceID returns the device's configuration with the lower half of its addresses from SLAAC. That lasts
// as long as the pod, or with address reuse as long as its name. No tenant can choose it.
func (a *DRAAllocation) ConfigWithInterfaceID() types.DeviceConfig {
	return a.Config.WithSLAAC(func(s *types.SLAAC) {
		s.InterfaceID = types.InterfaceIDOf(string(a.PodUID) + "/" + a.DeviceName)
		if a.Config.Joined.Reservation != nil {
			s.InterfaceID = types.InterfaceIDOf(a.ReservationSeed())
		}
	})
}

// ReservationSeed is the same for the device of each pod that has this pod's name. The device must have a reservation.
func (a *DRAAllocation) ReservationSeed() string {
	r := a.Config.Joined.Reservation
	return fmt.Sprintf("%s/%s/%s/%s/%d", a.Config.Network, a.Pod(), r.Claim, r.Request, r.Ordinal)
}
