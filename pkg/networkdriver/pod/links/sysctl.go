// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/linkconfig"
)

// sysctls returns the values to write for an interface, keyed by path below /proc/sys/net. The files are used instead
// of netlink because accept_ra has no netlink request, and because the kernel does more on a write to a file than on
// the equivalent request.
func sysctls(name string, config types.DeviceConfig) map[string]string {
	s := config.InPod().Interface
	link := config.LinkSettings()
	files := map[string]string{"ipv6/conf/" + name + "/accept_ra": "0"}
	if config.CNISettings().Plugin != "" {
		files = pluginSysctls(name, config)
	}
	if config.SLAAC() != nil {
		maps.Copy(files, slaacSysctls(name))
	}
	set := func(file string, value *int) {
		if value != nil {
			files[file] = strconv.Itoa(*value)
		}
	}
	set("ipv4/conf/"+name+"/arp_ignore", s.ARPIgnore)
	set("ipv4/conf/"+name+"/arp_announce", s.ARPAnnounce)
	set("ipv4/conf/"+name+"/rp_filter", s.RPFilter)
	set("ipv6/conf/"+name+"/accept_ra", s.AcceptRA)
	if s.Forwarding != nil {
		value := "0"
		if *s.Forwarding {
			value = "1"
		}
		files["ipv4/conf/"+name+"/forwarding"], files["ipv6/conf/"+name+"/forwarding"] = value, value
	}
	setAll := func(family string, sysctls map[string]string) {
		for sysctl, value := range sysctls {
			files[family+"/conf/"+name+"/"+sysctl] = value
		}
	}
	setAll("ipv4", link.SysctlIPv4)
	setAll("ipv6", link.SysctlIPv6)
	setAll("ipv4", config.InterfaceSysctlIPv4)
	setAll("ipv6", config.InterfaceSysctlIPv6)
	return files
}

// setSysctls gives a link the sysctls of its configuration, then any others that it keeps from the host, and then the
// defaults for the rest.
func (m *Mover) setSysctls(pod *nic.Place, link netlink.LinkAttrs, dev types.Device, config types.DeviceConfig) error {
	isNew, err := isUnconfigured(pod, link, config)
	if err != nil {
		return err
	}
	files := sysctls(link.Name, config)
	kept := keptSysctls(link.Name, dev, config)
	m.copyHostSysctls(pod.NS, dev, kept)
	for file, value := range defaultSysctls(link.Name, config) {
		if isNew && files[file] == "" && kept[file] == "" {
			files[file] = value
		}
	}
	return m.writeSysctls(pod.NS, link.Name, files, config)
}

// writeSysctls writes the sysctls of an interface. The files show the namespace of the thread that opens them.
func (m *Mover) writeSysctls(ns *netnamespace.Namespace, name string, files map[string]string,
	config types.DeviceConfig) error {
	// Some sysctls need changes to the pod's other interfaces, which may be arriving at the same time.
	unlock, err := m.podLocks.Lock(context.Background(), ns.ID)
	if err != nil {
		return err
	}
	defer unlock()
	err = ns.Do(func() error {
		if files["ipv4/conf/"+name+"/rp_filter"] == "" && expectsFeeds(config) {
			if err := loosenFilter(filepath.Join(m.cfg.NetSysctls, "ipv4/conf"), name); err != nil {
				return err
			}
		}
		for _, file := range slices.Sorted(maps.Keys(files)) {
			err := os.WriteFile(filepath.Join(m.cfg.NetSysctls, file), []byte(files[file]), 0)
			if errors.Is(err, os.ErrNotExist) && strings.HasPrefix(file, "ipv6/") {
				continue // the kernel or the namespace has no IPv6
			}
			if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ERANGE) {
				return routing.PodConflict(fmt.Errorf("the kernel refuses the value %s: %w", files[file], err))
			}
			if err == nil {
				err = makeEffective(filepath.Join(m.cfg.NetSysctls, file), files[file])
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("set the sysctls of interface %s: %w", name, err)
	}
	return nil
}

// keptSysctls returns the sysctls that a link keeps from the host, which are none that its configuration sets.
func keptSysctls(name string, dev types.Device, config types.DeviceConfig) map[string]string {
	if !config.KeepAddresses {
		return nil
	}
	files := routing.HostConfig(dev).PodSysctls(name)
	configured := sysctls(name, config)
	maps.DeleteFunc(files, func(file, _ string) bool { return configured[file] != "" })
	return files
}

// copyHostSysctls writes the result of [keptSysctls]. A failure is only logged, because a sysctl can depend on other
// sysctls that only the host has.
func (m *Mover) copyHostSysctls(ns *netnamespace.Namespace, dev types.Device, files map[string]string) {
	if len(files) == 0 {
		return
	}
	err := ns.Do(func() (err error) {
		for _, file := range slices.Sorted(maps.Keys(files)) {
			err = errors.Join(err, linkconfig.SetSysctl(filepath.Join(m.cfg.NetSysctls, file), files[file]))
		}
		return err
	})
	if err != nil {
		m.log.Warn("Cannot copy the host's sysctls of a NIC into the pod", "device", dev.IfName(), "error", err)
	}
}
