// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/testutils/forge"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestOwnLANWithVLAN(t *testing.T) {
	node, host := testenv.NetNS(t), testenv.NetNS(t)
	network, err := createNetwork(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, network.delete()) })
	testenv.IP(t, network.path(), "link add name uplink1 type veth peer name pf netns "+node)
	testenv.IP(t, node, "link set pf up")
	n := &Node{index: 1, lab: &Lab{network: network, nodeOptions: NodeOptions{PFs: 1}}}

	lan, err := n.PlugIntoOwnLAN(host, 141)
	require.NoError(t, err)
	testenv.IP(t, host, "link set "+lan.Tagged+" up")
	listener, err := testenv.InNetNS(host, func() (forge.Listener, error) { return forge.Listen(lan.Tagged) })
	require.NoError(t, err)
	defer listener.Close()
	require.Eventually(t, func() bool {
		_, err := testenv.InNetNS(node, func() (any, error) {
			inVLAN := forge.Plain().Tagged(unix.ETH_P_8021Q, 141)
			return nil, forge.Packet.Send("pf", forge.Plain().Marked("untagged"), inVLAN.Marked("tagged"))
		})
		if err != nil || listener.SetDeadline(time.Now().Add(time.Second)) != nil {
			return false
		}
		others, err := listener.Until("tagged")
		return err == nil && len(others) == 0
	}, time.Minute, 10*time.Millisecond, "only the VLAN's frames must arrive")

	require.NoError(t, lan.Close())
	require.Contains(t, testenv.IP(t, network.path(), "link show uplink1"), "master "+uplinkBridge)
}
