// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netnamespace

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel"
)

// New creates a network namespace that exists until it is closed.
func New() (ns *Namespace, err error) {
	err = kernel.OnOwnThread(func() (err error) {
		if err = unix.Unshare(unix.CLONE_NEWNET); err == nil {
			ns, err = Open(ofThread)
		}
		return err
	})
	return ns, err
}

// WithTemporary calls use with the path of a new network namespace. The kernel deletes the namespace afterwards, or
// when the program exits. It then returns the links of hardware to the host, and deletes the others.
func WithTemporary(use func(netns string) error) error {
	ns, err := New()
	if err != nil {
		return fmt.Errorf("create a temporary network namespace: %w", err)
	}
	defer ns.Close()
	return use(ns.OwnPath())
}
