// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package subinterface

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/internal/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// DefaultDevice is the device name of the parent [v2alpha1.DefaultParent]. It is a device of its own even if the
// configuration also lists its NIC by name, because one configuration serves nodes with different NICs.
const DefaultDevice = "macvlan-" + v2alpha1.DefaultParent

// followsDefaultRoute reports whether a parent stands for the NIC of the default route. No interface can have that
// name, but an administrator can choose the NIC by giving it that alternative name.
func (m *Manager) followsDefaultRoute(p Parent, nics map[string]nicInfo) bool {
	_, isAltName := nics[p.IfName]
	return m.kind == types.DeviceManagerTypeMacvlan && p.IfName == v2alpha1.DefaultParent && !isAltName
}

// defaultNIC returns the name of the default parent's NIC, or a refusal that follows the parent's name. The NIC stays
// the same while pods use it, so that a failover of the route does not split them between two L2 segments.
func (k kernel) defaultNIC(nics map[string]nicInfo) (name, refusal string, _ error) {
	for _, s := range k.shares() {
		if s.of == DefaultDevice {
			return s.placement.Parent, "", nil
		}
	}
	h, err := k.open()
	if err != nil {
		return "", "", err
	}
	defer h.Close()
	indexes, err := hostnet.DefaultLinks(h)
	if err != nil {
		return "", "", fmt.Errorf("list the default routes: %w", err)
	}
	var names []string
	for name, n := range nics {
		if name == n.attrs.Name && slices.Contains(indexes, n.attrs.Index) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	switch {
	case len(names) == 0:
		refusal = "the node has no default route"
	case len(names) > 1:
		refusal = strings.Join(names, " and ") + " have default routes with the same metric"
	case isTunnel(nics[names[0]]):
		refusal = names[0] + " is a tunnel"
	case k.isWireless(names[0]):
		refusal = names[0] + " uses Wi-Fi, which carries only one MAC address"
	case nics[names[0]].unsuitable != "":
		refusal = names[0] + " " + nics[names[0]].unsuitable
	default:
		return names[0], "", nil
	}
	wired := slices.DeleteFunc(candidatesOf(nics), k.isWireless)
	return "", "stands for the NIC of the default route, but " + refusal + ": name a wired NIC instead " +
		device.Candidates(wired), nil
}

func isTunnel(n nicInfo) bool {
	return n.attrs.RawFlags&unix.IFF_POINTOPOINT != 0 ||
		slices.Contains([]string{"tuntap", "vxlan", "geneve", "gretap", "ip6gretap"}, n.kind)
}

func (k kernel) isWireless(name string) bool {
	_, err := os.Lstat(filepath.Join(k.sysfs, "class/net", name, "phy80211"))
	return err == nil
}

// resolvedParents returns the parents, and the default parent's NIC as the last scan has found it.
func (m *Manager) resolvedParents() []Parent {
	if name := m.kernel.state.defaultNIC.Load(); name != nil {
		return append(slices.Clip(m.parents), Parent{IfName: *name})
	}
	return m.parents
}

// IsOn reports whether a subinterface is on the NIC for which [DevicesOn] has returned the name.
func IsOn(share types.Device, name string) bool {
	l, ok := device.From(share).(*link)
	return ok && l.placement != nil && nameOf(l.manager, l.placement.Parent) == name
}
