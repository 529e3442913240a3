// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"fmt"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// checkDHCP refuses a network with DHCP or SLAAC for a device that cannot get such an address. VFs with a userspace
// driver and ipvlan subinterfaces in mode L3 refuse it themselves.
func checkDHCP(w *wanted, info device.Info) error {
	source := "DHCP"
	why := ""
	if !w.config.UsesDHCP() {
		source = "SLAAC"
	}
	switch {
	case !w.config.UsesDHCP() && w.config.SLAAC() == nil:
		return nil
	case w.config.SLAAC() != nil && w.config.CNISettings().SourceRouting != nil:
		source = "SLAAC"
		why = problem.Sprintf("cni.sourceRouting needs addresses that do not change").Fix("remove that parameter")
	case w.config.KeepAddresses:
		why = problem.Sprintf("the claim sets keepAddresses").Fix("remove that parameter")
	case info.Manager == types.DeviceManagerTypeDummy:
		why = problem.Sprintf("a dummy interface reaches no server").Fix("request another kind of device")
	case info.LinkType != "" && info.LinkType != device.LinkEthernet:
		why = problem.Sprintf("the driver supports %s only on Ethernet", source).Fix("use a network with subnets")
	default:
		return nil
	}
	return permanentError{fmt.Errorf("request %q: network %s uses %s, but %s", w.request, w.config.Network, source, why)}
}
