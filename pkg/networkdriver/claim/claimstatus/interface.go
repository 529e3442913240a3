// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	"fmt"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/problem"
)

// describeInterface adds the state of a pod's interface to the entry of its first member, where that says more than the
// member's own state. The entry keeps a bond's addresses while that member is missing.
func (s *deviceStatus) describeInterface(i podinterface.Interface) {
	s.setNetworkData(i.Row().NetworkData())
	if state, next := i.Status(); next != "" && state != podinterface.Prepared && state != podinterface.Releasing {
		summary := fmt.Sprintf("; %s is %s, next step: %s", i.Name(), state, next)
		s.Message = problem.Truncate(s.Message, maxMessageLen-len(summary)) + summary
	}
}

func (s *deviceStatus) setNetworkData(n *resourceapi.NetworkDeviceData) {
	if n != nil {
		s.IfName = n.InterfaceName
		s.MAC = n.HardwareAddress
		s.IPs = n.IPs
	}
}
