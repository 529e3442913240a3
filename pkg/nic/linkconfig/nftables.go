// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package linkconfig

import (
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// These attributes of linux/netfilter/nf_tables.h are missing from package unix.
const (
	nftaHookDevs          = 4
	nftaFlowtableName     = 2
	nftaFlowtableHook     = 3
	nftaFlowtableHookDevs = 3
)

// nftKind describes a kind of nftables object that can be bound to interfaces.
type nftKind struct {
	noun    string
	request int
	family  uint8
	// name and hook are attributes of the object, and devices is an attribute of its hook.
	name, hook, devices uint16
}

// nftKinds leaves out the chains of other families, which cannot be bound. kube-proxy has thousands of those.
func nftKinds() []nftKind {
	return []nftKind{
		{"chain", unix.NFT_MSG_GETCHAIN, unix.NFPROTO_NETDEV, unix.NFTA_CHAIN_NAME, unix.NFTA_CHAIN_HOOK, nftaHookDevs},
		{"chain", unix.NFT_MSG_GETCHAIN, unix.NFPROTO_INET, unix.NFTA_CHAIN_NAME, unix.NFTA_CHAIN_HOOK, nftaHookDevs},
		{"flowtable", unix.NFT_MSG_GETFLOWTABLE, unix.NFPROTO_UNSPEC, nftaFlowtableName, nftaFlowtableHook, nftaFlowtableHookDevs},
	}
}

// surveyNftables finds the chains and flowtables that would lose a link for good.
func (f Findings) surveyNftables(conn *rtlink.Conn, links []netlink.Link) error {
	if rebindsHooks() {
		return nil
	}
	for _, kind := range nftKinds() {
		objects, err := conn.DumpNftables(kind.request, kind.family)
		if err != nil {
			return fmt.Errorf("list nftables %ss: %w", kind.noun, err)
		}
		for _, object := range objects {
			name, devices := kind.decode(object)
			for _, link := range links {
				if slices.Contains(devices, link.Attrs().Name) {
					f.lose(link.Attrs().Index, "is a device of the nftables %s %s", kind.noun, name)
				}
			}
		}
	}
	return nil
}

// decode returns the name of an object and the names of the interfaces that it is bound to.
func (k nftKind) decode(msg []byte) (name string, devices []string) {
	attrs := msg[min(len(msg), nl.SizeofNfgenmsg):]
	for _, device := range rtlink.Walk(attribute(attribute(attrs, k.hook), k.devices)) {
		devices = append(devices, unix.ByteSliceToString(device))
	}
	return unix.ByteSliceToString(attribute(attrs, k.name)), devices
}

// attribute returns the value of the first attribute of a type, or nil.
func attribute(attrs []byte, want uint16) []byte {
	for attr, value := range rtlink.Walk(attrs) {
		if attr == want {
			return value
		}
	}
	return nil
}

// rebindsHooks reports whether nftables binds a returning interface again by its name, as Linux does since 6.16.
func rebindsHooks() bool {
	var system unix.Utsname
	if unix.Uname(&system) != nil {
		return false
	}
	release, err := version.ParseGeneric(unix.ByteSliceToString(system.Release[:]))
	return err == nil && release.AtLeast(version.MajorMinor(6, 16))
}
