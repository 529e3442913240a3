// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/test/lab/internal/netns"
)

// VLANRouterAddress is the address that [Lab.StartRouter] has in its VLAN.
const VLANRouterAddress = "10.1.0.254"

// StartRouter serves DHCP and router advertisements on the uplinks' switch: in a VLAN, or untagged if vlan is 0. One
// router of each of these two kinds can run. It keeps its files in dir.
func (l *Lab) StartRouter(dir string, vlan int) (*Server, error) {
	link := uplinkBridge
	address := DHCPServerAddress
	leases := "10.77.9.50,10.77.9.99"
	prefix := "fd00:9::"
	unplug := func() {}
	if vlan != 0 {
		link = "router"
		address = VLANRouterAddress
		leases = "10.1.0.200,10.1.0.249"
		prefix = "fd00:100::"
	}
	err := netns.Do(l.network.path(), func() (err error) {
		if vlan != 0 {
			unplug, err = plugIntoVLAN(link, uplinkBridge, vlan)
			if err != nil {
				return err
			}
		}
		return routeIPv6(link, prefix+"1/64")
	})
	if err != nil {
		return nil, fmt.Errorf("connect a router to VLAN %d: %w", vlan, err)
	}
	server, err := l.startServer(dir, link, address, 24,
		"dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--port=0", "--interface="+link, "--except-interface=lo",
		"--bind-dynamic", "--no-ping", "--quiet-ra", "--dhcp-authoritative", "--dhcp-range="+leases+",2h",
		"--dhcp-range="+prefix+",ra-only,2h", "--ra-param="+link+",10,1800", "--dhcp-leasefile="+filepath.Join(dir, "leases"))
	if err != nil {
		unplug()
		return nil, err
	}
	stop := server.Stop
	server.Stop = func() error {
		defer unplug()
		return stop()
	}
	return server, nil
}

func routeIPv6(name, address string) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return err
	}
	addr, err := netlink.ParseAddr(address)
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile("/proc/sys/net/ipv6/conf/"+name+"/forwarding", []byte("1"), 0),
		netlink.AddrReplace(link, addr))
}

// plugIntoVLAN creates an interface in a VLAN of a bridge. This machine's kernel may lack VLAN interfaces, so the
// program itself copies the frames between two taps, and adds or removes the tag.
func plugIntoVLAN(name, bridgeName string, vlan int) (unplug func(), _ error) {
	bridge, err := netlink.LinkByName(bridgeName)
	if err != nil {
		return nil, err
	}
	untagged, err := openTap(name, 0)
	if err != nil {
		return nil, err
	}
	tagged, err := openTap(name+"-port", bridge.Attrs().Index)
	if err != nil {
		return nil, errors.Join(err, untagged.Close())
	}
	tag := []byte{0x81, 0, byte(vlan >> 8), byte(vlan)}
	var copies sync.WaitGroup
	copies.Go(func() { copyFrames(untagged, tagged, nil, tag) })
	copies.Go(func() { copyFrames(tagged, untagged, tag, nil) })
	return func() {
		untagged.Close()
		tagged.Close()
		copies.Wait()
	}, nil
}

func openTap(name string, master int) (*os.File, error) {
	tap := &netlink.Tuntap{
		LinkAttrs: linkAttrs(name), Mode: netlink.TUNTAP_MODE_TAP, Flags: netlink.TUNTAP_NO_PI, NonPersist: true, Queues: 1,
	}
	tap.MasterIndex = master
	if err := netlink.LinkAdd(tap); err != nil {
		return nil, err
	}
	if err := netlink.LinkSetUp(tap); err != nil {
		return nil, errors.Join(err, tap.Fds[0].Close())
	}
	return tap.Fds[0], nil
}

// copyFrames replaces one tag with another, and drops the frames that lack the first.
func copyFrames(from, to *os.File, remove, add []byte) {
	const tagOffset = 12
	frame := make([]byte, 1<<16)
	end := tagOffset + len(remove)
	for {
		n, err := from.Read(frame)
		if err != nil {
			return
		}
		if n <= end {
			continue
		}
		tag := frame[tagOffset:end]
		if len(tag) > 0 {
			tag[2] &= 0x0f // A frame belongs to its VLAN, whatever its priority is.
		}
		if slices.Equal(tag, remove) {
			_, _ = to.Write(slices.Concat(frame[:tagOffset], add, frame[end:n])) // A switch may drop frames.
		}
	}
}
