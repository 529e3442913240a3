// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestStackedInterfaceIsAListedBypass(t *testing.T) {
	s := newSegment(t, "x/a /outside")
	pod, outside := s.hosts[0], s.hosts[1]
	pod.table.CheckSource = false // The mode Strict admits no pod that can add an interface.
	s.enforce(onlyPort80)
	require.NoError(t, pod.sysctl(t, "ipv4/conf/all/arp_ignore", "1"))
	testenv.IP(t, pod.netns, "address add 192.0.2.100/32 dev net1", "link add vrrp link net1 up type macvlan",
		"address add 192.0.2.101/32 dev vrrp", "route add 192.0.2.0/24 dev vrrp table 7", "rule add from 192.0.2.101 lookup 7")
	s.require(outcome("-* * TCP/81"), tcp(outside, pod, "", "192.0.2.100")...)
	s.require(outcome("+*"), tcp(outside, pod, "", "192.0.2.101")...)

	page, err := os.ReadFile("../../../../../Documentation/network-policy.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "## Bypasses")
	section, _, _ = strings.Cut(section, "\n## ")
	require.Contains(t, section, "use_vmac")
}
