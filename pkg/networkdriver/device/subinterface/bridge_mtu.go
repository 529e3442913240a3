// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"cmp"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// podMTUs maps the index of a port to the MTU that its end in the pod had when the agent first saw it.
type podMTUs map[int]int

// lostMTUFault reports a port whose end in the pod has got the MTU of eth0, which older versions of Cilium give to each
// veth. Any other MTU is the pod's own choice. It takes the first MTU from last, and passes it on in next.
func (o observedPort) lostMTUFault(a *types.Attachment, last, next podMTUs) ([]types.Fault, error) {
	if a == nil || a.Moved {
		return nil, nil
	}
	index := o.end.Attrs().Index
	next[index] = last[index]
	own, _, err := o.own.Conn.InNamespace(a.NetNS, a.DeviceIndex())
	if own == nil {
		return nil, err
	}
	mtu := own.Attrs().MTU
	next[index] = cmp.Or(last[index], mtu)
	wanted := cmp.Or(o.config.MTU(), next[index])
	if mtu == wanted {
		return nil, nil
	}
	pod, err := rtlink.DialPath(o.kernel.log, a.NetNS)
	if err != nil {
		return nil, err
	}
	defer pod.Close()
	if eth0, err := pod.ByName("eth0"); eth0 == nil || eth0.Attrs().MTU != mtu || eth0.Attrs().Index == own.Attrs().Index {
		return nil, err
	}
	return []types.Fault{{Cause: types.CauseMTUChanged, Of: types.OfVF, Message: problem.Sprintf(
		"its interface in the pod has got the MTU of eth0, %d in place of %d, so large frames can be lost", mtu, wanted).
		Fix("unless the pod has chosen that MTU, upgrade Cilium to 1.18.11, 1.19.5 or later, and recreate the pod")}}, nil
}
