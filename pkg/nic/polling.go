// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// pollingAttributes are the settings for busy polling, which only sysfs has. A link keeps them when it moves. [Settings]
// holds each under its name, as its low and high 32 bits.
var pollingAttributes = []string{GROFlushTimeout, NAPIDeferHardIRQs}

// linkDir returns the link's directory, after it has checked that sysfs does not show another link under that name.
func (p *Place) linkDir(link netlink.Link) (string, error) {
	dir := filepath.Join(p.sysfs, "class/net", link.Attrs().Name)
	if index, _ := sysfs.Attribute(filepath.Join(dir, "ifindex")); index != strconv.Itoa(link.Attrs().Index) {
		return "", fmt.Errorf("the sysfs at %q does not show the link", p.sysfs)
	}
	return dir, nil
}

// readPolling adds the attributes that the kernel has.
func (p *Place) readPolling(link netlink.Link, to Settings) {
	dir, err := p.linkDir(link)
	if err != nil {
		return
	}
	for _, name := range pollingAttributes {
		text, _ := sysfs.Attribute(filepath.Join(dir, name))
		if value, err := strconv.ParseUint(text, 10, 64); err == nil {
			to[name] = []uint32{uint32(value), uint32(value >> 32)}
		}
	}
}

func (p *Place) writePolling(link netlink.Link, want Settings) (failed error) {
	for _, name := range pollingAttributes {
		if halves := want[name]; len(halves) == 2 {
			if err := p.ensureAttribute(link, name, uint64(halves[1])<<32|uint64(halves[0])); err != nil {
				failed = errors.Join(failed, fmt.Errorf("set %s of link %q: %w", name, link.Attrs().Name, err))
			}
		}
	}
	return failed
}

func (p *Place) ensureAttribute(link netlink.Link, name string, value uint64) error {
	dir, err := p.linkDir(link)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, name)
	want := strconv.FormatUint(value, 10)
	if now, err := sysfs.Attribute(path); err != nil || now == want {
		return err
	}
	return sysfs.SetAttribute(path, want)
}
