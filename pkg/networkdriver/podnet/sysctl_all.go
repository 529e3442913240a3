// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnet

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// The kernel combines some sysctls of an interface with the sysctl of the same name in conf/all. A pod inherits the
// IPv4 values from its node, so rp_filter=0 on an interface would have no effect on most distributions. The functions
// here change conf/all so that the interface's value applies, and keep the effective value of every other interface.

// combination is how the kernel combines the two values (include/linux/inetdevice.h).
type combination int

const (
	interfaceOnly combination = iota
	higherValue
	lowerValue
	// switchedByAll means that only conf/all turns the function on.
	switchedByAll
)

func combinationOf(family, name string) combination {
	switch family + "/" + name {
	case "ipv4/accept_local", "ipv4/accept_redirects", "ipv4/arp_accept", "ipv4/arp_announce", "ipv4/arp_filter",
		"ipv4/arp_ignore", "ipv4/arp_notify", "ipv4/drop_gratuitous_arp", "ipv4/ignore_routes_with_linkdown",
		"ipv4/promote_secondaries", "ipv4/proxy_arp", "ipv4/route_localnet", "ipv4/rp_filter", "ipv4/secure_redirects",
		"ipv4/send_redirects", "ipv4/src_valid_mark", "ipv6/accept_dad", "ipv6/ndisc_notify", "ipv6/proxy_ndp":
		return higherValue
	case "ipv4/accept_source_route", "ipv6/accept_source_route":
		return lowerValue
	case "ipv6/forwarding":
		return switchedByAll
	}
	return interfaceOnly
}

// confSysctl is one sysctl in all directories of a family's conf directory.
type confSysctl struct{ conf, name string }

// makeEffective ensures that the value just written to the file FAMILY/conf/INTERFACE/NAME takes effect.
func makeEffective(file, value string) error {
	dir, name := filepath.Split(file)
	own := filepath.Base(dir)
	s := confSysctl{filepath.Dir(filepath.Clean(dir)), name}
	how := combinationOf(filepath.Base(filepath.Dir(s.conf)), name)
	want, err := strconv.Atoi(value)
	if err != nil || how == interfaceOnly {
		return err
	}
	all, err := s.read("all")
	switch {
	case err != nil:
		return err
	case how == higherValue && all > max(want, 0):
		return s.setAll(max(want, 0), own, func(other int) int { return max(other, all) })
	case how == lowerValue && all < want:
		return s.setAll(want, own, func(other int) int { return min(other, all) })
	case how == switchedByAll && all == 0 && want != 0:
		// A write to conf/all also sets every interface, which would make eth0 a router that ignores router
		// advertisements.
		return s.setAll(want, own, func(other int) int { return other })
	}
	return nil
}

// setAll writes conf/all, and gives each other interface the value that the function keep returns for its former value.
// It skips the interface that the parameter except names.
func (s confSysctl) setAll(value int, except string, keep func(int) int) error {
	entries, err := os.ReadDir(s.conf)
	if err != nil {
		return err
	}
	dirs := []string{"default"} // first, because the kernel copies "default" to interfaces without their own value
	for _, entry := range entries {
		if !slices.Contains([]string{"all", "default", except}, entry.Name()) {
			dirs = append(dirs, entry.Name())
		}
	}
	former := make([]int, len(dirs))
	for i, dir := range dirs {
		former[i], err = s.read(dir)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	if err := s.write("all", value); err != nil {
		return err
	}
	for i, dir := range dirs {
		if err := s.write(dir, keep(former[i])); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (s confSysctl) read(dir string) (int, error) {
	text, err := os.ReadFile(filepath.Join(s.conf, dir, s.name))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(text)))
}

func (s confSysctl) write(dir string, value int) error {
	return os.WriteFile(filepath.Join(s.conf, dir, s.name), []byte(strconv.Itoa(value)), 0)
}
