// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package testenv

import (
	"os/exec"
	"testing"
)

// Dnsmasq returns the path of dnsmasq, for privileged tests that need a DHCP server.
func Dnsmasq(tb testing.TB) string { return dhcpServer(tb, "dnsmasq") }

// Kea is like [Dnsmasq] for Kea's DHCPv4 server.
func Kea(tb testing.TB) string { return dhcpServer(tb, "kea-dhcp4") }

func dhcpServer(tb testing.TB, program string) string {
	tb.Helper()
	Privileged(tb)
	path, err := exec.LookPath(program)
	if err != nil {
		missing(tb, "privileged", program+" is not installed; run make setup")
	}
	return path
}
