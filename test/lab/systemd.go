// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/test/lab/internal/cache"
	"github.com/cilium/networkdriver/test/lab/internal/guest"
)

// The network managers of [NodeOptions.Servers].
const (
	Networkd       = "systemd-networkd"
	NetworkManager = "NetworkManager"
)

// NetworkLog names the [Node.Log] in which a server records each change of its addresses, routes and rules, from before
// its network manager starts.
const NetworkLog = "network"

var serverPackages = []string{"systemd", "udev", "dbus", "netplan.io", "network-manager", "firewalld"}

// serverLayout is the layout version of the servers' files.
const serverLayout = "1"

// serverSetup does the part of the packages' install scripts that the daemons need. Python is too slow in emulation
// without its compiled modules.
const serverSetup = `ldconfig
systemd-sysusers
ln -s org.fedoraproject.FirewallD1.server.policy.choice /usr/share/polkit-1/actions/org.fedoraproject.FirewallD1.policy
python3 -m compileall -q /usr/lib/python3* /usr/share/netplan || true
: > /etc/machine-id
systemctl mask ldconfig.service systemd-hwdb-update.service systemd-journal-catalog-update.service getty.target`

// Manager returns the network manager of a server, or "" for any other node.
func (n *Node) Manager() string {
	switch {
	case !n.lab.nodeOptions.Servers:
		return ""
	case n.index%2 == 1:
		return Networkd
	}
	return NetworkManager
}

// withServerDisk returns the artifacts with the disk of a server.
func (b *builder) withServerDisk(ctx context.Context, arts Artifacts) (*Artifacts, error) {
	t, err := b.trees(ctx)
	if err != nil {
		return nil, err
	}
	p, err := b.packages(b.opts.Arch)
	if err != nil {
		return nil, err
	}
	unpacked, err := p.tree(ctx, "server-packages", p.archive.Release, slices.Concat(nodePackages, serverPackages)...)
	if err != nil {
		return nil, err
	}
	a := cache.Artifact{Name: "server", Inputs: []string{serverLayout, unpacked, serverSetup}}
	t.base, err = b.cache.Ensure(ctx, a, func(ctx context.Context, dir string) error {
		if err := run(ctx, dir, nil, "cp", "--archive", unpacked+"/.", dir); err != nil {
			return err
		}
		if err := os.Chmod(dir, 0o755); err != nil { // The daemons do not run as root.
			return err
		}
		return run(ctx, dir, []string{"PATH=/usr/sbin:/usr/bin"}, "/usr/sbin/chroot", dir, "dash", "-ec", serverSetup)
	})
	if err != nil {
		return nil, err
	}
	arts.Node = new(*arts.Node)
	arts.Node.Disk, err = b.disk(ctx, t)
	return &arts, err
}

// serverFiles returns the contents of a server's further files by path. Only the management NIC has a profile of its
// own. Each manager runs DHCP on all other NICs: NetworkManager by default, and netplan as on Debian's cloud images.
func (n *Node) serverFiles() map[string]string {
	address := fmt.Sprintf("%s/%d", n.Address(), managementPrefix)
	files := map[string]string{}
	units := n.Manager() + ".service"
	switch n.Manager() {
	case Networkd:
		files["/etc/netplan/50-lab.yaml"] = fmt.Sprintf(netplanConfig, n.managementMAC(), address)
	case NetworkManager:
		units += " firewalld.service"
		files["/etc/NetworkManager/system-connections/mgmt0.nmconnection"] = fmt.Sprintf(managementProfile, address)
		files["/etc/firewalld/zones/trusted.xml"] = `<zone target="ACCEPT"><source address="` + clusterCIDR + `"/>` +
			`<source address="` + managementAddress + `"/></zone>`
	default:
		return nil
	}
	for _, u := range append(n.uplinks(), uplink{name: guest.ManagementNIC, mac: n.managementMAC()}) {
		files["/etc/systemd/network/05-"+u.name+".link"] = fmt.Sprintf(linkName, u.mac, u.name)
	}
	files["/etc/systemd/system/"+guest.Unit] = fmt.Sprintf(agentUnit, units, n.Address())
	files["/etc/systemd/system/lab-monitor.service"] = monitorUnit
	return files
}

// addServerFiles adds a server's files to the contents of its directory and to its configuration.
func (n *Node) addServerFiles(contents map[string][]byte, config *guest.Config) {
	config.Systemd = n.Manager() != ""
	if config.Systemd {
		contents["kubelet.yaml"] = []byte(strings.Replace(kubeletConfig, "cgroupfs", "systemd", 1))
	}
	for path, content := range n.serverFiles() {
		contents[filepath.Base(path)] = []byte(content)
		config.Files[filepath.Base(path)] = path
	}
}

const linkName = "[Match]\nPermanentMACAddress=%s\n[Link]\nName=%s\n"

const netplanConfig = `network:
  version: 2
  ethernets:
    mgmt0:
      match: {macaddress: "%s"}
      addresses: [%s]
      routes: [{to: default, via: ` + managementAddress + `}]
    others:
      match: {name: "en*"}
      dhcp4: true
`

const managementProfile = `[connection]
id=mgmt0
type=ethernet
interface-name=mgmt0
[ipv4]
method=manual
address1=%s,` + managementAddress + `
route-metric=50
`

// agentUnit runs the lab's agent, whose children are containerd and kubelet.
const agentUnit = `[Unit]
Wants=multi-user.target lab-monitor.service %s
AllowIsolate=yes
[Service]
ExecStartPre=/bin/sh -c 'until ip -4 address show to %s | grep -q inet; do sleep 2; done'
ExecStart=/run/lab-node agent
TimeoutStartSec=infinity
Delegate=yes
TasksMax=infinity
StandardOutput=journal+console
`

const monitorUnit = `[Unit]
DefaultDependencies=no
Before=systemd-udevd.service
[Service]
Type=exec
ExecStart=/bin/ip -oneline monitor label address route rule link
StandardOutput=append:` + guest.ConfigDir + "/log/" + NetworkLog + `.log
`

const containerdSystemd = `[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc.options]
  SystemdCgroup = true
`
