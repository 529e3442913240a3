// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// The parameters of Cilium's own driver work in each IP family and in both. No flag turns a family on or off.
func TestParametersOfCiliumsDriver(t *testing.T) {
	const (
		ipv4 = `"ipv4Addr": "10.1.0.5/24", "interfaceSysctlIPv4": {"arp_filter": "1"}`
		ipv6 = `"ipv6Addr": "fd01::5/64", "interfaceSysctlIPv6": {"accept_dad": "0"}`
	)
	for name, tt := range map[string]struct {
		parameters           string
		ips                  []string
		arpFilter, acceptDAD string
	}{
		"IPv4":       {ipv4, []string{"10.1.0.5/24"}, "1", "1"},
		"IPv6":       {ipv6, []string{"fd01::5/64"}, "0", "0"},
		"dual stack": {ipv4 + "," + ipv6, []string{"10.1.0.5/24", "fd01::5/64"}, "1", "0"},
	} {
		t.Run(name, func(t *testing.T) {
			f := setup(t)
			f.pod.AddLink("eth0")
			dev := f.host.AddLink("nic0")
			require.NoError(t, f.host.LinkSetUp(f.host.Link(dev.Peer)))
			config, err := types.ParseDeviceConfig([]byte(`{"podIfName": "left", ` + tt.parameters + `}`))
			require.NoError(t, err)
			att, err := f.Attach(f.ctx, f.pod.Path, dev, config.WithAllAddresses())
			require.NoError(t, err)
			require.Equal(t, tt.ips, att.IPs)
			require.True(t, isUp(f.pod.Link("left")))
			addrs, err := f.pod.AddrList(f.pod.Link("left"), netlink.FAMILY_ALL)
			require.NoError(t, err)
			var usable []string
			for _, a := range addrs {
				if a.Scope == unix.RT_SCOPE_UNIVERSE && a.Flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) == 0 {
					usable = append(usable, a.IPNet.String())
				}
			}
			require.ElementsMatch(t, tt.ips, usable)
			require.Equal(t, tt.arpFilter, f.pod.Sysctl("ipv4/conf/left/arp_filter"))
			require.Equal(t, tt.acceptDAD, f.pod.Sysctl("ipv6/conf/left/accept_dad"))
			require.Equal(t, "1", f.pod.Sysctl("ipv6/conf/eth0/accept_dad"))
			require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
			f.host.RequireRestored(dev)
		})
	}
}
