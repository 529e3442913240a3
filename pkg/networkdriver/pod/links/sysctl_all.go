// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1/ifsysctl/confall"
)

// The kernel combines some sysctls of an interface with the sysctl of the same name in conf/all. A pod inherits the
// IPv4 values from its node, so rp_filter=0 on an interface would have no effect on most distributions. The functions
// here change conf/all so that the interface's value applies, and keep the effective value of every other interface.

// confSysctl is one sysctl in all directories of a family's conf directory.
type confSysctl struct{ conf, name string }

// makeEffective ensures that the value just written to the file FAMILY/conf/INTERFACE/NAME takes effect.
func makeEffective(file, value string) error {
	dir, name := filepath.Split(file)
	own := filepath.Base(dir)
	s := confSysctl{filepath.Dir(filepath.Clean(dir)), name}
	how := confall.CombinationOf(filepath.Base(filepath.Dir(s.conf)), name)
	want, err := strconv.Atoi(value)
	if err != nil || how == confall.InterfaceOnly {
		return err
	}
	all, err := s.read("all")
	switch {
	case err != nil:
		return err
	case how == confall.HigherValue && all > max(want, 0):
		return s.setAll(max(want, 0), own, func(other int) int { return max(other, all) })
	case how == confall.LowerValue && all < want:
		return s.setAll(want, own, func(other int) int { return min(other, all) })
	case how == confall.SwitchedByAll && all == 0 && want != 0:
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
