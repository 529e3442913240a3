// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package oracle

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/containernetworking/cni/libcni"
	"github.com/containernetworking/cni/pkg/invoke"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
)

// runPlugins does what Multus and the runtime do for a pod. Only the plugins are real.
func runPlugins(s *sandbox, c *testCase) error {
	cni := libcni.NewCNIConfig([]string{*pluginDir}, &invoke.DefaultExec{RawExec: &invoke.RawExec{Stderr: io.Discard}})
	if c.hasDefaultRoute() {
		s.deleteDefaultRoutes("eth0")
	}
	for _, a := range c.Attachments {
		list, err := libcni.NetworkConfFromBytes([]byte(a.config()))
		require.NoError(s.t, err)
		if _, err := cni.AddNetworkList(s.t.Context(), list, runtimeConf(s, a)); err != nil {
			return err
		}
		if c.hasDefaultRoute() {
			s.deleteDefaultRoutes(a.ifName)
		}
		for _, gateway := range a.Element.DefaultRoute {
			route := &netlink.Route{LinkIndex: s.link(a.ifName).Attrs().Index, Gw: net.ParseIP(gateway)}
			if err := s.RouteAdd(route); err != nil {
				return fmt.Errorf("default-route: %w", err)
			}
		}
	}
	for _, sysctl := range c.Sysctls {
		if err := s.setSysctl(sysctl.Name, sysctl.Value); err != nil {
			return err
		}
	}
	return nil
}

// runtimeConf passes a pod's ips and mac both as capabilities and as arguments.
func runtimeConf(s *sandbox, a *attachment) *libcni.RuntimeConf {
	conf := &libcni.RuntimeConf{
		ContainerID: "pod", NetNS: s.path, IfName: a.ifName,
		Args: [][2]string{{"IgnoreUnknown", "true"}}, CapabilityArgs: object{},
	}
	if ips := a.Element.IPs; ips != nil {
		conf.CapabilityArgs["ips"] = ips
		conf.Args = append(conf.Args, [2]string{"IP", strings.Join(ips, ",")})
	}
	if mac := a.Element.MAC; mac != "" {
		conf.CapabilityArgs["mac"] = mac
		conf.Args = append(conf.Args, [2]string{"MAC", mac})
	}
	return conf
}

func (s *sandbox) deleteDefaultRoutes(ifName string) {
	routes, err := s.RouteListFiltered(netlink.FAMILY_ALL,
		&netlink.Route{LinkIndex: s.link(ifName).Attrs().Index}, netlink.RT_FILTER_OIF)
	require.NoError(s.t, err)
	for _, r := range routes {
		r.Flags = 0
		if slices.Max(r.Dst.Mask) == 0 {
			require.NoError(s.t, s.RouteDel(&r))
		}
	}
}
