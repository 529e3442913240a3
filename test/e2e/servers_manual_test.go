// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"errors"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/docs"
	"github.com/cilium/networkdriver/test/lab"
)

// followManual applies each host file and runs each node command of the manual, and boots the nodes.
func (e servers) followManual() {
	e.mustShell("kubectl ndev delete tagged")
	out, _ := e.Shell(e.ctx, repository, "kubectl ndev create spare --nic ens2f0 2>&1", nil)
	require.True(e, containsAll(out, []string{lab.Networkd, lab.NetworkManager, `page "Requirements"`}), out)

	e.onNode(e.node, "rm -f /etc/systemd/network/00-cilium-*") // The manual's own files must be enough.
	e.runInlineCommands()
	e.mustShell("kubectl delete ciliumnetworkdrivernetworks,ndcc --all")
	e.waitNoSlices()
	blocks, err := docs.Blocks(repository)
	require.NoError(e, err)
	e.onBoth(func(n *lab.Node) error {
		return errors.Join(n.CopyFile(e.ctx, filepath.Join(e.nodePrograms(), "amd-host-device"), "/opt/cni/bin/amd-host-device"),
			n.WriteFile(e.ctx, "/etc/cni/amd-host-device.json",
				[]byte(e.pageBlock("Documentation/migration/amd-host-device.md", "allowNodeNetwork")), 0o600))
	})
	pci := e.onNode(e.node, "basename $(readlink /sys/class/net/ens2f0/device)")
	names := strings.NewReplacer(manualLAN, labLAN, "eth0", "mgmt0", "0000:03:00.0", pci)
	for _, b := range blocks {
		// The first step has run the reload.
		if (b.Mark == docs.OnNode || b.Mark == docs.OnServer) && !strings.Contains(b.Text, "networkctl reload") {
			e.Log(b)
			if strings.HasPrefix(b.Text, "ip link set br0") {
				e.onEach("ip link add br0 type bridge")
			}
			e.onEach(names.Replace(b.Text))
		}
	}
	// The block is for version 2 of the file, and ends in the table of the CRI plugin.
	e.onEach(`image=$(sed -n 's/^ *sandbox = //p' /etc/containerd/config.toml); cat > /etc/containerd/config.toml <<END
version = 2
` + e.pageBlock(requirementsPage, "enable_cdi") + `  sandbox_image = $image
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
  options.SystemdCgroup = true
END`)
	for _, n := range e.nodes {
		e.gained(n) // The manual's commands add addresses.
	}
	e.reboot()
	for _, n := range e.nodes {
		e.eventually("the network of "+n.Name()+" without the hidden NIC", func() string {
			gained, lost, err := e.own[n].Difference(e.ctx)
			require.NoError(e, err)
			require.Empty(e, gained)
			require.Empty(e, e.gained(n))
			require.Contains(e, lost, "managed ens2f0")
			return strings.Join(slices.DeleteFunc(lost, func(s string) bool { return strings.Contains(s, "ens2f0") }), ", ")
		})
	}
	e.onEach("test -S /run/nri/nri.sock; test -d /sys/module/bonding; modprobe ib_core; rdma system | grep exclusive")
	e.waitForOutput("kubectl ndev create spare --nic ens2f0 2>&1", "ready on 2 of 2 nodes")
}

var inlineCommand = regexp.MustCompile("`((?:ip link|ethtool|bridge|lsns|ls|cat|uname) [^`]+)`")

// runInlineCommands runs the commands that the text and the tables give for a node.
func (e servers) runInlineCommands() {
	values := strings.NewReplacer("PF", lab.Uplink, " N ", " 0 ", "ADDRESS", "02:00:00:00:00:07",
		"NEW", lab.Uplink, "OLD", "former0")
	pages, err := docs.Manual(repository)
	require.NoError(e, err)
	var script string
	for _, page := range slices.Sorted(maps.Keys(pages)) {
		for _, match := range inlineCommand.FindAllStringSubmatch(pages[page], -1) {
			script += values.Replace(match[1]) + "\n"
		}
	}
	require.Contains(e, script, "vf 0 vlan 0")
	e.onEach(script)
}
