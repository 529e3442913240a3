// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package testenv

import (
	"github.com/vishvananda/netns"

	"github.com/cilium/networkdriver/pkg/kernel"
)

// InNetNS calls open in the network namespace at the path. A socket that it returns stays in that namespace.
func InNetNS[T any](path string, open func() (T, error)) (result T, err error) {
	ns, err := netns.GetFromPath(path)
	if err != nil {
		return result, err
	}
	defer ns.Close()
	err = kernel.OnOwnThread(func() (err error) {
		if err = netns.Set(ns); err == nil {
			result, err = open()
		}
		return err
	})
	return result, err
}
