// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"fmt"
	"hash/fnv"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

// recheckInterval limits how long the routes through eth0 stay wrong after a change that involves no address, such as
// a pod that deletes the rules.
const recheckInterval = 5 * time.Minute

// Finding is what a [Survey] knows about one device.
type Finding struct {
	// InPod is true if the link is where its attachment says. Otherwise, only [Mover.Locate] can tell where it is.
	InPod bool
	// Drift is the result of [RouteDrift].
	Drift error
}

// Survey examines the links in pods for the periodic scan. Entering a pod's network namespace costs several times more
// than reading it from the host, so a survey enters only the pods whose addresses, or whose node's, have changed.
// Of a link with a gateway's table, it also compares the routes that its [routeWatch] names.
type Survey struct {
	// passed holds the addresses with which each link's routes through eth0 were right in the last round.
	passed atomic.Pointer[map[linkInPod]addressState]
	reads  podReads[verdict]
}

type linkInPod struct {
	netns string
	index int
}

type addressState struct {
	host, pod uint64
	period    time.Time
	// routes is the digest of the routes that watch names.
	watch  routeWatch
	routes uint64
}

// verdict is the result of the survey of one link.
type verdict struct {
	// passedWith is nil unless the routes are right and the whole state is known.
	passedWith *addressState
	drift      error
}

// Examine returns a finding for each device. A device that it cannot read gets the zero Finding. The drift of
// a pod that is slow to read comes with a later call.
func (s *Survey) Examine(m *Mover, devices []types.Prepared) []Finding {
	findings, before := make([]Finding, len(devices)), ptr.Deref(s.passed.Load(), nil)
	passed := map[linkInPod]addressState{}
	defer s.passed.Store(&passed)
	host, err := m.openHost()
	if err != nil {
		return findings
	}
	defer host.Close()
	sockets := &hostSockets{mover: m}
	defer sockets.close()
	strict, err := sockets.take()
	if err != nil {
		return findings
	}
	ofHost, hostErr := digestOfAddresses(strict, ownNamespace)
	sockets.put(strict)
	period := time.Now().Truncate(recheckInterval)
	reads, places := map[linkInPod]func() verdict{}, map[linkInPod]int{}
	for i, p := range devices {
		a, id := p.Attachment, p.Device.Link()
		if a == nil || a.Moved || id.IsZero() {
			continue
		}
		found := isInPod(host, a, id)
		if findings[i].InPod = found; p.Config.AllocateOnly {
			continue
		}
		link := linkInPod{a.NetNS, a.DeviceIndex()}
		places[link], reads[link] = i, func() (v verdict) {
			state := addressState{host: ofHost, period: period, watch: before[link].watch}
			known := found && hostErr == nil && m.readState(sockets, a, &state)
			if !known || before[link] != state {
				var err error
				state.watch, v.drift, err = m.routeDrift(p.Device, a)
				known = known && err == nil && v.drift == nil
			}
			if known {
				v.passedWith = &state
			}
			return v
		}
	}
	for link, v := range s.reads.run(reads) {
		if findings[places[link]].Drift = v.drift; v.passedWith != nil {
			passed[link] = *v.passedWith
		}
	}
	return findings
}

// readState fills in the digests of the pod, and reports whether it could.
func (m *Mover) readState(sockets *hostSockets, a *types.Attachment, state *addressState) (ok bool) {
	sockets.readPod(a.NetNS, func(pod podReader) {
		var err error
		if state.pod, err = digestOfAddresses(pod.strict, pod.namespace); err == nil && state.watch != 0 {
			state.routes, err = m.digestOfRoutes(a, state.watch)
		}
		ok = err == nil
	})
	return ok
}

// digestOfRoutes reads the watched routes in the main table.
func (m *Mover) digestOfRoutes(a *types.Attachment, watch routeWatch) (uint64, error) {
	ns, err := netnamespace.Open(a.NetNS)
	if err != nil {
		return 0, err
	}
	defer ns.Close()
	lister, digest := m.routesOf(ns), fnv.New64a()
	defer lister.close()
	rejects, err := lister.hasRejectRoute()
	if err != nil || !rejects && watch == watchRejects {
		return 0, err
	}
	fmt.Fprint(digest, rejects)
	for _, family := range []int{unix.AF_INET, unix.AF_INET6} {
		routes, err := lister.list(routeFilter{family: family, table: unix.RT_TABLE_MAIN, link: a.IfIndex, limit: maxListedRoutes})
		if err != nil {
			return 0, err
		}
		fmt.Fprint(digest, routes)
	}
	return digest.Sum64(), nil
}

// isInPod reports whether the attached link has the identity. It does not enter the pod.
func isInPod(host *nic.Place, a *types.Attachment, id nic.Identity) bool {
	ns, err := netnamespace.Open(a.NetNS)
	if err != nil {
		return false
	}
	defer ns.Close()
	if ns.ID == host.NS.ID {
		return false
	}
	namespace, err := host.NamespaceID(ns)
	if err != nil {
		return false
	}
	link, _, _ := host.Counters(namespace, a.DeviceIndex())
	return link != nil && id.Matches(link)
}

// ownNamespace stands for the namespace of the socket, in place of an ID.
const ownNamespace = -1

// digestOfAddresses reads the addresses of a namespace through a strict socket on the host. It omits lifetimes, flags
// and link-local addresses, which the kernel changes by itself and on which the routes through eth0 do not depend.
func digestOfAddresses(strict *rtlink.Conn, namespace int) (uint64, error) {
	request := []nl.NetlinkRequestData{nl.NewIfAddrmsg(unix.AF_UNSPEC)}
	if namespace != ownNamespace {
		request = append(request, nl.NewRtAttr(unix.IFA_TARGET_NETNSID, nl.Uint32Attr(uint32(namespace))))
	}
	state, err := rtlink.Dump(strict, unix.RTM_GETADDR, unix.RTM_NEWADDR, func(message []byte) ([]byte, error) {
		var fields []byte
		header := nl.DeserializeIfAddrmsg(message)
		attributes, err := rtlink.Attributes(message[unix.SizeofIfAddrmsg:])
		for _, a := range attributes {
			addr, _ := netip.AddrFromSlice(a.Value)
			if (a.Attr.Type == unix.IFA_ADDRESS || a.Attr.Type == unix.IFA_LOCAL) && addr.IsGlobalUnicast() {
				fields = fmt.Appendln(fields, header.Index, addr, header.Prefixlen)
			}
		}
		return fields, err
	}, request...)
	digest := fnv.New64a()
	digest.Write(state)
	return digest.Sum64(), err
}
