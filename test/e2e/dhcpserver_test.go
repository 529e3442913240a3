// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/docs"
	"github.com/cilium/networkdriver/test/lab"
)

const dhcpServerGuide = "Documentation/guides/dhcp-server.md"

// TestDHCPServerGuide follows the guide on the nodes' second NIC, whose switch has no other DHCP server.
func TestDHCPServerGuide(t *testing.T) {
	e := imagesOnNamespaces(t, 2, lab.NodeOptions{})
	e.mustShell(installScript)
	require.NoError(e, e.ImportDnsmasq(e.ctx))
	for _, n := range e.nodes {
		e.onNode(n, "ip link set "+lab.Uplink+" up")
	}

	all := e.blocksOf(dhcpServerGuide, func(b docs.Block) bool { return b.Lang != "text" })
	build := e.blockWith(all, "docker build")
	blocks := slices.DeleteFunc(all, func(b docs.Block) bool { return b == build })
	for i, b := range blocks {
		if b.Lang == docs.YAML {
			blocks[i].Mark = docs.Apply
		}
	}
	blocks = e.changed(blocks, "ens2f0", lab.Uplink, "registry.example.com/dnsmasq:1", lab.DnsmasqImage)
	e.followGuide(blocks, afterBlocks{"kubectl ndev describe": func(out string) {
		require.Regexp(e, `default/client +node\d +leased +10\.31\.0\.1\d\d/24 `, out)
		e.waitReachable("client", "10.31.0.2")
	}})
}
