// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
)

func TestEventsThatCauseAScan(t *testing.T) {
	const pf, free, used = "0000:03:00.0", "0000:03:10.0", "0000:03:10.2"
	filter := eventFilter{
		sysfs: sysfs{root: t.TempDir()}, pfs: map[string]string{},
		prepared: func(name string) bool { return name == device.PCIName(used) },
	}
	require.NoError(t, os.MkdirAll(filter.sysfs.path(pf, "sriov_numvfs"), 0o755))
	text := func(attr int, s string) []byte { return nl.NewRtAttr(attr, nl.ZeroTerminated(s)).Serialize() }
	number := func(attr int, n uint32) []byte { return nl.NewRtAttr(attr, nl.Uint32Attr(n)).Serialize() }
	pci := func(addr string) []byte {
		return append(text(unix.IFLA_PARENT_DEV_NAME, addr), text(unix.IFLA_PARENT_DEV_BUS_NAME, "pci")...)
	}
	kind := func(name string) []byte {
		return nl.NewRtAttr(unix.IFLA_LINKINFO, text(unix.IFLA_INFO_KIND, name)).Serialize()
	}
	for _, event := range []struct {
		name         string
		link, change []byte
		matters      bool
	}{
		{"a bridge", kind("bridge"), nil, false},
		{"a veth", kind("veth"), number(unix.IFLA_LINK, 3), false},
		{"a VLAN", kind("vlan"), number(unix.IFLA_LINK, 3), true},
		{"the PF", pci(pf), number(unix.IFLA_STATS64, 1), true},
		{"the PF with other counters", pci(pf), number(unix.IFLA_STATS64, 2), false},
		{"the PF loses its carrier", pci(pf), number(unix.IFLA_CARRIER_CHANGES, 1), true},
		{"a free VF", pci(free), nil, true},
		{"the same, as for a new upper interface", pci(free), nil, true},
		{"a free VF leaves", pci(free), number(unix.IFLA_NEW_IFINDEX, 4), true},
		{"a prepared VF leaves", pci(used), number(unix.IFLA_NEW_IFINDEX, 5), false},
		{"a prepared VF returns or is unbound", pci(used), nil, true},
	} {
		data := slices.Concat(nl.NewIfInfomsg(unix.AF_UNSPEC).Serialize(), event.link, event.change)
		assert.Equal(t, event.matters, filter.matters(parseEvent(syscall.NetlinkMessage{Data: data})), event.name)
	}
}
