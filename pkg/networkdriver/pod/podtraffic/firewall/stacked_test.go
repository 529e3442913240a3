// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// The rules belong to one interface, so a macvlan interface on top of it, such as that of keepalived's use_vmac, has none.
func TestStackedInterfaceBypassesThePolicy(t *testing.T) {
	s := newSegment(t, "x/a /outside")
	pod, outside := s.hosts[0], s.hosts[1]
	pod.table.CheckSource = false // The mode Strict admits no pod that can add an interface.
	s.enforce(onlyPort80)
	require.NoError(t, pod.sysctl(t, "ipv4/conf/all/arp_ignore", "1"))
	testenv.IP(t, pod.netns, "address add 192.0.2.100/32 dev net1", "link add vrrp link net1 up type macvlan",
		"address add 192.0.2.101/32 dev vrrp", "route add 192.0.2.0/24 dev vrrp table 7", "rule add from 192.0.2.101 lookup 7")
	s.require(outcome("-* * TCP/81"), tcp(outside, pod, "", "192.0.2.100")...)
	s.require(outcome("+*"), tcp(outside, pod, "", "192.0.2.101")...)
}
