// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/linkconfig"
)

const (
	// maxOwnSize is how many bytes of a journal entry the configuration may take. The entry has 64 KiB, and also holds
	// the ethtool settings and the claim's parameters.
	maxOwnSize = 52 << 10
	// fewEntries is a number of addresses, routes and neighbors that always fits into maxOwnSize.
	fewEntries = 100
)

var errTooLarge = errors.New("has more addresses, routes and neighbors than the journal can store")

// Own is the host configuration that a NIC loses when it moves, and the ethtool settings that a pod can change.
type Own struct {
	// Addressing repeats the addresses and routes of Config, in the form in which a pod with keepAddresses gets them.
	nic.Addressing
	Settings nic.Settings `json:"settings,omitzero"`
	// Sysctls is empty in a new record. It counts only if Config is nil.
	Sysctls Sysctls `json:"sysctls"`
	// Config is nil if release 0.2.0 wrote the record.
	Config *linkconfig.Config `json:"config,omitempty"`
}

// Sysctls holds the [linkconfig.Sysctls] of the IPv4 and IPv6 conf directories.
type Sysctls map[string]string

var sysctlKey = regexp.MustCompile(`^ipv[46]/\w+$`)

// validate refuses keys that would resolve to a file outside the interface's directory.
func (s Sysctls) validate() error {
	for key := range s {
		if !sysctlKey.MatchString(key) {
			return fmt.Errorf("sysctls: %.64q is not an interface sysctl", key)
		}
	}
	return nil
}

// config returns the configuration to restore.
func (o *Own) config() *linkconfig.Config {
	if o.Config != nil {
		return o.Config
	}
	return linkconfig.FromAddressing(o.Addressing, linkconfig.Sysctls(o.Sysctls))
}

func (m *Manager) linkConfigs(host *nic.Place) linkconfig.Host {
	return linkconfig.Host{Place: host, Log: m.log, Sysctls: m.node.NetSysctls, Owners: m.owners.Dir}
}

// removeHops implements [device.Info.RemoveHops].
func (d *NIC) removeHops() error {
	if d.Original == nil || d.Original.Own == nil || !d.Original.Own.config().HasHops() {
		return nil
	}
	host, link, err := d.onHost()
	if err != nil {
		return err
	}
	defer host.Close()
	if link == nil {
		return nil // the NIC is in its pod already
	}
	return d.manager.linkConfigs(host).RemoveHops(link, d.Original.Own.Config)
}

// readOwn reads everything but the ethtool settings. The error wraps errTooLarge if the result cannot be stored.
func (m *Manager) readOwn(host *nic.Place, link netlink.Link) (own *Own, err error) {
	own = &Own{Sysctls: Sysctls{}}
	own.Addressing, err = host.Addressing(link.Attrs().Index)
	if err != nil {
		return nil, err
	}
	own.Config, err = m.linkConfigs(host).Read(link)
	if err != nil {
		return nil, err
	}
	data, err := json.Marshal(own)
	if len(data) > maxOwnSize {
		return nil, fmt.Errorf("its interface %s %w", link.Attrs().Name, errTooLarge)
	}
	return own, err
}

// addLosses records the NICs that have configuration that could not be restored after a pod.
func (m *Manager) addLosses(view *hostnet.View, host *nic.Place, links []netlink.Link) error {
	movable := func(l netlink.Link) bool { return m.isHardware(l) && view.Need(l.Attrs().Index) == "" }
	found, err := linkconfig.Survey(host.Conn, links, movable, m.node.NetSysctls)
	if err != nil {
		return err
	}
	view.Losses = found.Losses
	for _, l := range links {
		if index := l.Attrs().Index; found.Entries[index] > fewEntries && movable(l) {
			// The link may have left just now, so other errors do not fail the scan. Setup reports those that persist.
			if _, err := m.readOwn(host, l); errors.Is(err, errTooLarge) {
				view.Losses[index] = errTooLarge.Error()
			}
		}
	}
	return nil
}
