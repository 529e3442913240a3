// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package admission

import (
	"fmt"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// checkDHCP refuses a network with DHCP for a device that cannot get a lease. VFs with a userspace driver and ipvlan
// subinterfaces in mode L3 refuse it themselves.
func checkDHCP(w *wanted, info device.Info) error {
	var why string
	switch {
	case !w.config.UsesDHCP():
		return nil
	case w.config.KeepAddresses:
		why = problem.Sprintf("the claim sets keepAddresses").Fix("remove that parameter")
	case info.Manager == types.DeviceManagerTypeDummy:
		why = problem.Sprintf("a dummy interface reaches no server").Fix("request another kind of device")
	case info.LinkType != "" && info.LinkType != device.LinkEthernet:
		why = problem.Sprintf("the driver supports DHCP only on Ethernet").Fix("use a network with subnets")
	default:
		return nil
	}
	return permanentError{fmt.Errorf("request %q: network %s uses DHCP, but %s", w.request, w.config.Network, why)}
}
