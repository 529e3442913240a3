// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import "time"

// hostCheckTTL is how long a hostCheck stays valid. It covers the journal write between Remember and Setup, but not a
// wait for the API server.
const hostCheckTTL = 250 * time.Millisecond

// hostCheck records that the node was found not to use an interface. It spares Setup a repeat of Remember's check,
// which reads every link, route and address of the node. The zero value covers no interface.
type hostCheck struct {
	index   int
	expires time.Time
}

func newHostCheck(vf *virtFn) hostCheck {
	if vf.netdev == nil {
		return hostCheck{}
	}
	return hostCheck{vf.netdev.index, time.Now().Add(hostCheckTTL)}
}

func (c hostCheck) covers(dev *netdev) bool {
	return dev.index == c.index && time.Now().Before(c.expires)
}
