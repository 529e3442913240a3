// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package antispoof

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/forge"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

type ofKind struct {
	types.Device
	kind string
}

func (d ofKind) Link() nic.Identity { return nic.Identity{Kind: d.kind, Alias: "test"} }

// The link is a veth whose MAC address the test changes, as the kernel does for ipvlan when the parent's changes.
func TestOnlyIPvlanMaySendFromANewMACAddress(t *testing.T) {
	for kind, passes := range map[string]bool{"ipvlan": true, "macvlan": false} {
		t.Run(kind, func(t *testing.T) {
			f := onSegment(t)
			f.row.PreparedDevice = ofKind{kind: kind}
			testenv.IP(t, f.pod, "address add 192.0.2.5/24 dev net1")
			testenv.IP(t, f.peer, "address add 192.0.2.9/24 dev lan")
			f.apply(true)
			testenv.IP(t, f.pod, "link set net1 address 02:00:00:00:00:77")

			listener, err := testenv.InNetNS(f.peer, func() (net.Listener, error) { return net.Listen("tcp4", ":8000") })
			require.NoError(t, err)
			defer listener.Close()
			timeout := map[bool]time.Duration{true: time.Minute, false: 300 * time.Millisecond}[passes]
			conn, err := testenv.InNetNS(f.pod, func() (net.Conn, error) {
				return net.DialTimeout("tcp4", "192.0.2.9:8000", timeout)
			})
			require.Equal(t, passes, err == nil, "%v", err)
			if passes {
				conn.Close()
			}
			rules, err := testenv.Command(t, f.pod, "nft", "list", "counters").CombinedOutput()
			require.NoError(t, err)
			isCounted := strings.Count(string(rules), "packets 0 ") != strings.Count(string(rules), "packets ")
			require.Equal(t, !passes, isCounted, "%s", rules)

			_, forged := forge.Cases(own, other)
			f.require(frames{"own": own.UDP4()}, forged)
		})
	}
}
