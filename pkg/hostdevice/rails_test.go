// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

// The host keeps its other path while the container has the NIC, and gets its routes, neighbors and qdisc back.
func TestRailIsRestored(t *testing.T) {
	b := newTestbed(t)
	onHost := func(script string) string {
		var out []byte
		err := b.host.try(func() (err error) {
			out, err = exec.Command("sh", "-ec", script, "sh", nicName).CombinedOutput()
			return err
		})
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	onHost(`ip link add rail1 up type veth; ip link set $1 up; ip address add 10.50.0.1/31 dev $1
ip route add 10.51.0.0/16 nexthop via 10.50.0.0 weight 2 nexthop dev rail1 weight 3
ip route add 10.52.0.0/16 via 10.50.0.0 initcwnd 20
ip neigh add 10.50.0.0 lladdr 02:00:00:00:00:01 dev $1; tc qdisc add dev $1 root pfifo limit 7`)
	const dump = "ip route | sed 's/linkdown //'; ip neigh show nud permanent; tc qdisc show dev $1"
	before := onHost(dump)
	b.must("ADD", b.single())
	require.Contains(t, onHost("ip route"), "10.51.0.0/16 dev rail1")
	b.must("DEL", b.single())
	require.Equal(t, before, onHost(dump))
}
