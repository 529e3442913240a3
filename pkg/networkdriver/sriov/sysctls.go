// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// sysctls is a writable mount of the host's /proc/sys/net, or "" if the manager has none.
type sysctls string

func (s sysctls) acceptRA(ifName string) string {
	return filepath.Join(string(s), "ipv6/conf", ifName, "accept_ra")
}

// ignoresRouters reports whether an interface is known to ignore router advertisements.
func (s sysctls) ignoresRouters(ifName string) bool {
	value, _ := nicsysfs.Attribute(s.acceptRA(ifName))
	return value == "0"
}

func (s sysctls) ignoreRouters(ifName string) error {
	if s == "" || s.ignoresRouters(ifName) {
		return nil
	}
	if err := os.WriteFile(s.acceptRA(ifName), []byte("0"), 0); !errors.Is(err, fs.ErrNotExist) { // IPv6 may be off.
		return err
	}
	return nil
}
