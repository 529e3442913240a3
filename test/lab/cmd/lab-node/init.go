// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/test/lab/internal/guest"
)

// initProcess sets up the node and then reaps orphans, such as container shims and processes that daemons leave behind.
// The agent's children are not orphans, so the agent can wait for them itself.
func initProcess(prepare func() (*guest.Config, error)) error {
	cfg, err := prepare()
	if err != nil {
		return err
	}
	fmt.Printf("lab: %s is up\n", cfg.Name)
	if cfg.Systemd {
		const systemd = "/lib/systemd/systemd"
		return unix.Exec(systemd, []string{systemd, "--unit=" + guest.Unit, "--show-status=yes"}, environment)
	}
	for {
		agent := exec.Command(self, "agent")
		agent.Env = environment
		agent.Stdout = os.Stdout
		agent.Stderr = os.Stderr
		if err := agent.Start(); err != nil {
			return fmt.Errorf("starting the agent: %w", err)
		}
		for {
			pid, err := unix.Wait4(-1, nil, 0, nil)
			if err != nil && err != unix.EINTR || pid == agent.Process.Pid {
				break
			}
		}
	}
}

// prepareEmulatedNode also does what needs a kernel of the node's own.
func prepareEmulatedNode() (*guest.Config, error) {
	const p9 = "trans=virtio,version=9p2000.L,msize=512000"
	for _, m := range []mount{
		{"cgroup2", "/sys/fs/cgroup", "cgroup2", 0, ""},
		{guest.ConfigTag, guest.ConfigDir, "9p", 0, p9},
	} {
		if err := m.do(); err != nil {
			return nil, err
		}
	}
	// The cache is checked against the file's version when it is opened, so a
	// program that the host replaced is never run from stale pages.
	share := mount{guest.ShareTag, guest.ShareDir, "9p", unix.MS_RDONLY, p9 + ",cache=readahead"}
	if share.do() != nil {
		share.data = p9 + ",cache=mmap" // the closest mode in kernels before 6.4
		if err := share.do(); err != nil {
			return nil, err
		}
	}
	if err := reduceContextSwitches(); err != nil {
		return nil, fmt.Errorf("scheduler: %w", err)
	}
	if err := loadModules(); err != nil {
		return nil, err
	}
	return prepareNode()
}

// prepareNode changes only what belongs to the node's namespaces.
func prepareNode() (*guest.Config, error) {
	for _, m := range []mount{
		{"devpts", "/dev/pts", "devpts", 0, "ptmxmode=666"},
		{"shm", "/dev/shm", "tmpfs", 0, ""},
		{"mqueue", "/dev/mqueue", "mqueue", 0, ""},
		{"bpf", "/sys/fs/bpf", "bpf", 0, ""},
		{"tmp", "/tmp", "tmpfs", 0, "mode=1777"},
	} {
		if err := m.do(); err != nil {
			return nil, err
		}
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SHARED, ""); err != nil {
		return nil, fmt.Errorf("sharing mounts: %w", err)
	}
	for link, target := range map[string]string{
		"/dev/fd": "/proc/self/fd", "/dev/stdin": "/proc/self/fd/0", "/dev/stdout": "/proc/self/fd/1", "/dev/stderr": "/proc/self/fd/2",
	} {
		if err := os.Symlink(target, link); err != nil && !os.IsExist(err) {
			return nil, err
		}
	}
	cfg, err := guest.ReadConfig(filepath.Join(guest.ConfigDir, "node.json"))
	if err != nil {
		return nil, err
	}
	if err := unix.Sethostname([]byte(cfg.Name)); err != nil {
		return nil, err
	}
	for _, d := range []string{"/run/netns", "/run/lock", filepath.Join(guest.ConfigDir, "log")} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			return nil, err
		}
	}
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0); err != nil {
		return nil, err
	}
	if cfg.Systemd {
		return cfg, placeFiles(cfg)
	}
	if err := setupNetwork(cfg); err != nil {
		return nil, fmt.Errorf("network: %w", err)
	}
	return cfg, placeFiles(cfg)
}

// reduceContextSwitches lengthens the scheduler's time slices. Context switches are expensive in emulation, because
// each one flushes QEMU's TLB and its lookup cache of translated code.
func reduceContextSwitches() error {
	const debugfs = "/sys/kernel/debug"
	if err := (mount{"debugfs", debugfs, "debugfs", 0, ""}).do(); err != nil {
		return err
	}
	const slice = "20000000"
	err := os.WriteFile(debugfs+"/sched/base_slice_ns", []byte(slice), 0)
	if err != nil { // before kernel 6.6
		err = os.WriteFile(debugfs+"/sched/min_granularity_ns", []byte(slice), 0)
	}
	return errors.Join(err, os.WriteFile(debugfs+"/sched/features", []byte("NO_WAKEUP_PREEMPTION"), 0),
		unix.Unmount(debugfs, 0))
}

func loadModules() error {
	data, err := os.ReadFile(guest.ModulesFile)
	if err != nil {
		return err
	}
	cmd := exec.Command("/sbin/modprobe", append([]string{"--all"}, strings.Fields(string(data))...)...)
	cmd.Env = environment
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("loading modules: %w: %s", err, bytes.TrimSpace(out))
	}
	return nil
}

// setupNetwork names the NICs by MAC address and brings them up. That includes the PF, because VFs that are created
// while it is down do not work.
func setupNetwork(cfg *guest.Config) error {
	handle, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer handle.Close()
	lo, err := handle.LinkByName("lo")
	if err != nil {
		return err
	}
	if err := handle.LinkSetUp(lo); err != nil {
		return fmt.Errorf("lo up: %w", err)
	}
	mgmt, err := nameLink(handle, cfg.ManagementMAC, guest.ManagementNIC)
	if err != nil {
		return err
	}
	addr, err := netlink.ParseAddr(cfg.Address)
	if err != nil {
		return err
	}
	if err := handle.AddrAdd(mgmt, addr); err != nil {
		return fmt.Errorf("address %s: %w", cfg.Address, err)
	}
	if err := handle.RouteAdd(&netlink.Route{LinkIndex: mgmt.Attrs().Index, Gw: net.ParseIP(cfg.Gateway)}); err != nil {
		return fmt.Errorf("default route: %w", err)
	}
	for mac, name := range cfg.Uplinks {
		if _, err := nameLink(handle, mac, name); err != nil {
			return err
		}
	}
	return nil
}

// nameLink names the link with the MAC address and brings it up.
func nameLink(handle *netlink.Handle, mac, name string) (netlink.Link, error) {
	links, err := handle.LinkList()
	if err != nil {
		return nil, err
	}
	for _, l := range links {
		if l.Attrs().HardwareAddr.String() != mac {
			continue
		}
		if l.Attrs().Name != name {
			if err := handle.LinkSetName(l, name); err != nil {
				return nil, fmt.Errorf("naming %s %s: %w", l.Attrs().Name, name, err)
			}
		}
		if err := handle.LinkSetUp(l); err != nil {
			return nil, fmt.Errorf("%s up: %w", name, err)
		}
		return l, nil
	}
	return nil, fmt.Errorf("no link has the MAC address %s of %s", mac, name)
}

func placeFiles(cfg *guest.Config) error {
	for from, to := range cfg.Files {
		if _, err := os.Stat(to); err == nil {
			continue // the file survived a reboot, and a test may have changed it
		}
		data, err := os.ReadFile(filepath.Join(guest.ConfigDir, from))
		if err != nil {
			return err
		}
		if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(to, data, 0o600); err != nil {
			return err
		}
	}
	return nil
}
