// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/internal/util/osthread"
	"github.com/cilium/networkdriver/pkg/netnamespace"
)

// InTemporaryNetNS calls use with the path of a new network namespace. The kernel deletes the namespace afterwards, or
// when the agent exits, and treats links in it like those of a deleted sandbox.
func (m *Mover) InTemporaryNetNS(use func(netns string) error) error {
	var ns *netnamespace.Namespace
	err := osthread.Run(func() (err error) {
		if err = unix.Unshare(unix.CLONE_NEWNET); err == nil {
			ns, err = netnamespace.Open("/proc/thread-self/ns/net")
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("create a temporary network namespace: %w", err)
	}
	defer ns.Close()
	return use(fmt.Sprint("/proc/self/fd/", ns.FD))
}
