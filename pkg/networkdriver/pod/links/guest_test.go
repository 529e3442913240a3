// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt/kubevirttest"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const guestMAC = "02:00:5e:10:00:07"

var binding = kubevirttest.Binding(kubevirt.InterfaceName("lan"))

// guestConfig has the sysctls of the bridge plugin, with which the kernel announces an address by itself.
func guestConfig(t *testing.T) types.DeviceConfig {
	config, err := types.ParseDeviceConfig([]byte(`{"podIfName": "` + binding + `", "mac": "` + guestMAC + `",
		"addresses": ["192.0.2.10/24", "2001:db8::10/64"], "cni": {"plugin": "bridge", "gateways": ["192.0.2.1", "2001:db8::1"],
		"routes": [{"to": "198.51.100.0/24"}, {"to": "2001:db8:1::/64"}]}}`))
	require.NoError(t, err)
	return config
}

// The target of a migration neither announces nor answers, before or after KubeVirt has bridged its link.
func TestSilentInterface(t *testing.T) {
	for _, silent := range []bool{false, true} {
		f := setup(t)
		dev := f.host.AddLink("v0")
		testenv.IP(t, f.host.Path, "address add 192.0.2.1/24 dev "+dev.Peer, "link set "+dev.Peer+" up")
		kubevirttest.Run(t, f.pod.Path, "echo 1 >/proc/sys/net/ipv4/ip_forward")
		index := f.host.Link(dev.Peer).Attrs().Index
		capture, err := packet.OpenAs(f.host.Path, index, mac(t, guestMAC), unix.ETH_P_ARP, nil)
		require.NoError(t, err)
		defer capture.Close()
		config := guestConfig(t)
		config.Silent = silent
		att, err := f.Attach(f.ctx, f.pod.Path, dev, config)
		require.NoError(t, err)

		// A neighbour asks for the guest, and then sends it a datagram, as if a switch had flooded that.
		provoke := func() {
			host, guest := netip.MustParseAddrPort("192.0.2.1:9"), netip.MustParseAddrPort("192.0.2.10:9")
			request := slices.Concat([]byte{0, 1, 8, 0, 6, 4, 0, 1}, f.host.Link(dev.Peer).Attrs().HardwareAddr,
				host.Addr().AsSlice(), make([]byte, 6), guest.Addr().AsSlice())
			for etherType, payload := range map[uint16][]byte{unix.ETH_P_ARP: request, unix.ETH_P_IP: packet.UDP(host, guest, nil)} {
				conn, err := packet.Open(f.host.Path, index, etherType, nil)
				require.NoError(t, err)
				require.NoError(t, conn.Send(mac(t, guestMAC), payload))
				conn.Close()
			}
		}
		heard := func(limit time.Duration) bool {
			for deadline := time.Now().Add(limit); ; {
				frame, err := capture.Receive(f.ctx, deadline)
				require.NoError(t, err)
				if frame == nil || frame.From.String() == guestMAC {
					return frame != nil
				}
			}
		}
		require.Eventually(t, func() bool { return packet.HasCarrier(f.host.Link(dev.Peer)) }, time.Minute,
			time.Millisecond)
		provoke()
		if !silent {
			require.True(t, heard(time.Minute), "the control")
			continue
		}
		require.False(t, heard(100*time.Millisecond))
		require.Zero(t, f.pod.Link(att.IfName).Attrs().Statistics.TxPackets)
		require.Empty(t, testenv.IP(t, f.pod.Path, "neighbor show nud all dev "+att.IfName))
		require.NotContains(t, testenv.IP(t, f.pod.Path, "address show "+att.IfName), "inet6")
		require.Contains(t, testenv.IP(t, f.pod.Path, "route show"), "198.51.100.0/24 via 192.0.2.1",
			"KubeVirt reads it")
		again, err := f.Attach(f.ctx, f.pod.Path, dev, config)
		require.NoError(t, err)
		require.Equal(t, att, again)

		kubevirttest.Run(t, f.pod.Path, binding.Bridge())
		guest := testenv.NetNS(t)
		kubevirttest.Run(t, f.pod.Path, binding.Connect(guest))
		provoke()
		require.False(t, heard(100*time.Millisecond))
		kubevirttest.Run(t, guest, kubevirttest.Resume(guestMAC, "192.0.2.10/24"))
		require.Eventually(t, func() bool { provoke(); return heard(100 * time.Millisecond) }, time.Minute, time.Millisecond,
			"the guest's own frames pass")
	}
}

// A restarted agent describes a bridged link as it did before KubeVirt changed it.
func TestBridgedLinkDescribesGuest(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	att, err := f.Attach(f.ctx, f.pod.Path, dev, guestConfig(t))
	require.NoError(t, err)
	require.Len(t, att.IPs, 2)
	kubevirttest.Run(t, f.pod.Path, binding.Bridge())
	seen, err := f.Locate(f.ctx, f.pod.Path, dev)
	require.NoError(t, err)
	require.Equal(t, att, seen.Attachment)
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	f.host.RequireRestored(dev)
}
