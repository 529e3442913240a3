// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"
	"fmt"
	"net"
	"path/filepath"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/test/lab/internal/guest"
	"github.com/cilium/networkdriver/test/lab/internal/netns"
	"github.com/cilium/networkdriver/test/lab/internal/proc"
)

// modelKubelet is the program that replaces kubelet and containerd on a namespace node.
const modelKubelet = "model-kubelet"

func (l *Lab) shareModelKubelet(ctx context.Context) error {
	if !l.HasNamespaceNodes() {
		return nil
	}
	if l.Arch() != AMD64 {
		return fmt.Errorf("namespace nodes cannot run programs for %s: use emulated nodes", l.Arch())
	}
	return run(ctx, l.ShareDir(), nil, "cp", l.arts.Node.ModelKubelet, modelKubelet)
}

func (n *Node) modelKubeletDaemon() Daemon {
	return Daemon{Name: Kubelet, Socket: "/var/run/nri/nri.sock", Args: []string{
		filepath.Join(ShareDir, modelKubelet), "--name", n.Name(), "--address", n.Address(),
		"--ipv6-address", n.ipv6Address(),
		"--kubeconfig", AdminKubeconfig, "--dns", dnsAddress,
		"--images", guest.ImageDir + "," + ShareDir, "--default-image", TestImage,
	}}
}

// ProcDir returns the directory in /proc that has a running namespace node's namespaces and root.
func (n *Node) ProcDir() string { return fmt.Sprint("/proc/", n.lab.processes.Get(n.Name()).PID) }

// startNamespaces powers a namespace node on. Its process is process 1 of a PID namespace, so the kernel kills all
// processes of the node when that process exits.
func (n *Node) startNamespaces(ctx context.Context) error {
	arts := n.lab.arts.Node
	command, err := n.inOwnCgroup(arts.LabNode, guest.NamespacesArg, arts.Root, n.guestDir(), n.lab.ShareDir())
	if err != nil {
		return err
	}
	p, err := n.lab.spawner.Start(proc.Command{
		Name: n.Name(), Log: n.ConsoleLog(), Args: command,
		Namespaces: unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWNET | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC,
	})
	if err != nil {
		return err
	}
	n.lab.processes.Set(n.Name(), p)
	if err := n.lab.save(); err != nil {
		return err
	}
	for _, u := range n.uplinks() {
		if err := n.addVeth(ctx, p.PID, u.name, u.mac, u.tap, uplinkBridge); err != nil {
			return err
		}
	}
	// The node boots as soon as it has its management NIC, so that NIC comes last.
	return n.addVeth(ctx, p.PID, guest.ManagementNIC, n.managementMAC(), n.managementTap(), managementBridge)
}

// addVeth gives the node's process a NIC whose other end, the port, is on one of the lab's bridges.
func (n *Node) addVeth(ctx context.Context, pid int, name, mac, port, bridge string) error {
	network := n.lab.network
	arts := n.lab.arts.Node
	// The port of the previous boot remains until the kernel has cleaned up that boot's network namespace.
	if err := network.deleteTap(port); err != nil {
		return err
	}
	err := netns.Do(network.path(), func() (err error) {
		veth := netlink.NewVeth(linkAttrs(port))
		veth.PeerName = name
		veth.PeerNamespace = netlink.NsPid(pid)
		veth.PeerHardwareAddr, err = net.ParseMAC(mac)
		if err != nil {
			return err
		}
		if err := netlink.LinkAdd(veth); err != nil {
			return err
		}
		// With offloads, the node would get oversized frames and unfinished checksums, which no cable delivers.
		ethtool := append(loaderOf(arts.Root), filepath.Join(arts.Root, "usr/sbin/ethtool"), "-K", port, "tx", "off")
		return run(ctx, "", nil, ethtool[0], ethtool[1:]...)
	})
	if err != nil {
		return fmt.Errorf("adding NIC %s to node %s: %w; console: %s", name, n.Name(), err, tail(n.ConsoleLog()))
	}
	return network.addTap(port, bridge)
}

// setPortUp sets the switch's end of a veth up or down, which gives or takes the carrier of the node's end.
func (n network) setPortUp(port string, up bool) error {
	return netns.Do(n.path(), func() error {
		link := &netlink.Veth{LinkAttrs: linkAttrs(port)}
		if up {
			return netlink.LinkSetUp(link)
		}
		return netlink.LinkSetDown(link)
	})
}

// restartNamespaces completes a reboot. In a PID namespace, reboot(2) only terminates process 1.
func (n *Node) restartNamespaces(ctx context.Context) error {
	if err := n.lab.processes.Get(n.Name()).Wait(ctx); err != nil {
		return err
	}
	return n.startNamespaces(ctx)
}
