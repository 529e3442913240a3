// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drops

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	// gatewayTurns is the number of scans that share the pods whose gateways were not silent, to keep an idle agent
	// cheap.
	gatewayTurns = 2
	// maxGateways bounds the work for a claim with many routes.
	maxGateways = 8
	// clockTick is the unit of a neighbor's times, USER_HZ.
	clockTick = 10 * time.Millisecond
)

// silence is a gateway whose neighbor entry is unresolved, with the time since the kernel has updated that entry.
type silence struct {
	gateway netip.Addr
	age     time.Duration
}

// gatewaysOf returns the routers that the interface was given or has learned.
func gatewaysOf(config types.DeviceConfig) []netip.Addr {
	gateways := config.Routers()
	if lease := config.Lease(); lease != nil && lease.Router.IsValid() && !slices.Contains(gateways, lease.Router) {
		gateways = append(gateways, lease.Router)
	}
	if slaac := config.SLAAC(); slaac != nil && slaac.Advertised != nil {
		gateways = append(gateways, slaac.Advertised.Routers()...)
	}
	return gateways[:min(len(gateways), maxGateways)]
}

// silentGateways returns a gateway for each interface whose pod asks for it in vain. It reads the neighbor tables of
// the suspects and of those whose turn it is, and sends nothing.
func (m *Monitor) silentGateways(all []podinterface.Interface) map[key]silence {
	m.turn = (m.turn + 1) % gatewayTurns
	silent := map[key]silence{}
	buffer := make([]byte, 1024)
	err := kernel.OnOwnThread(func() (errs error) {
		for n, i := range all {
			if h := m.histories[keyOf(i)]; n%gatewayTurns != m.turn && (h == nil || !h.suspect.IsValid()) {
				continue
			}
			found, err := firstSilent(i.Link(), gatewaysOf(i.Config()), buffer)
			if found.gateway.IsValid() {
				silent[keyOf(i)] = found
			}
			errs = errors.Join(errs, err)
		}
		return errs
	})
	if err != nil { // A sandbox has just stopped.
		m.Logger.Debug("Cannot read the neighbor tables of some pods", "error", err)
	}
	return silent
}

// firstSilent leaves the thread in the pod's network namespace.
func firstSilent(link *types.Attachment, gateways []netip.Addr, buffer []byte) (none silence, _ error) {
	if len(gateways) == 0 || link.Moved {
		return none, nil
	}
	ns, err := netnamespace.Open(link.NetNS)
	if err != nil {
		return none, err
	}
	defer ns.Close()
	if err := unix.Setns(ns.FD, unix.CLONE_NEWNET); err != nil {
		return none, err
	}
	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return none, err
	}
	defer unix.Close(socket)
	for _, gateway := range gateways {
		// A dump would walk the neighbors of all network namespaces.
		request := nl.NewNetlinkRequest(unix.RTM_GETNEIGH, 0)
		request.AddData(&netlink.Ndmsg{Family: uint8(nl.GetIPFamily(gateway.AsSlice())), Index: uint32(link.IfIndex)})
		request.AddData(nl.NewRtAttr(unix.NDA_DST, gateway.AsSlice()))
		if _, err := unix.Write(socket, request.Serialize()); err != nil {
			return none, err
		}
		n, err := unix.Read(socket, buffer)
		if err != nil {
			return none, err
		}
		if age, isUnanswered := unansweredFor(buffer[:n]); isUnanswered {
			return silence{gateway, age}, nil
		}
	}
	return none, nil
}

// unansweredFor reads the kernel's answer, which is an error if the pod has not asked for the neighbor. A failed entry
// stays until the pod asks again, so an old one says nothing about the present.
func unansweredFor(answer []byte) (age time.Duration, isUnanswered bool) {
	const typeOffset, stateOffset, updatedOffset = 4, 8, 8 // in nlmsghdr, ndmsg and nda_cacheinfo
	if len(answer) < unix.SizeofNlMsghdr+unix.SizeofNdMsg ||
		binary.NativeEndian.Uint16(answer[typeOffset:]) != unix.RTM_NEWNEIGH {
		return 0, false
	}
	neighbor := answer[unix.SizeofNlMsghdr:]
	times := rtlink.Nested(neighbor[unix.SizeofNdMsg:], unix.NDA_CACHEINFO)
	if binary.NativeEndian.Uint16(neighbor[stateOffset:])&(unix.NUD_INCOMPLETE|unix.NUD_FAILED) == 0 ||
		len(times) < updatedOffset+4 {
		return 0, false
	}
	age = time.Duration(binary.NativeEndian.Uint32(times[updatedOffset:])) * clockTick
	return age, age < refreshTime
}
