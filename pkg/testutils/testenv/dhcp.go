// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package testenv

import (
	"os/exec"
	"testing"
)

// Dnsmasq returns the path of dnsmasq, for privileged tests that need a DHCP server.
func Dnsmasq(tb testing.TB) string {
	tb.Helper()
	Privileged(tb)
	path, err := exec.LookPath("dnsmasq")
	if err != nil {
		missing(tb, "privileged", "dnsmasq is not installed; run make setup")
	}
	return path
}
