// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"errors"
	"hash/fnv"
	"sync"
	"time"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

// recheckInterval limits how long the routes to the node stay wrong after a change that involves no address, such as a
// pod that deletes the rules.
const recheckInterval = 5 * time.Minute

// Finding is what a [Survey] knows about one device.
type Finding struct {
	// InPod is true if the link is where its attachment says. Otherwise, only [Mover.Locate] can tell where it is.
	InPod bool
	// Drift is the result of [NodeRouteDrift].
	Drift error
}

// Survey examines the links in pods for the periodic scan. Entering a pod's network namespace costs several times more
// than reading it from the host, so a survey enters only the pods whose addresses, or whose node's, have changed.
type Survey struct {
	mu sync.Mutex // guards passed
	// passed holds the addresses with which each link's routes to the node were right in the last round.
	passed map[linkInPod]addressState
}

type linkInPod struct {
	netns string
	index int
}

type addressState struct {
	host, pod uint64
	period    time.Time
}

// Examine returns a finding for each device. A device that it cannot read gets the zero Finding.
func (s *Survey) Examine(m *Mover, devices []types.Prepared) []Finding {
	s.mu.Lock()
	defer s.mu.Unlock()
	findings, before := make([]Finding, len(devices)), s.passed
	s.passed = map[linkInPod]addressState{}
	host, err := m.openHost()
	if err != nil {
		return findings
	}
	defer host.Close()
	digests, err := dialAddressDigests(host.NS)
	if err != nil {
		return findings
	}
	defer digests.socket.Close()
	ofHost, hostErr := digests.of(ownNamespace)
	period := time.Now().Truncate(recheckInterval)
	for i, p := range devices {
		a, id := p.Attachment, p.Device.Link()
		if a == nil || a.Moved || id.IsZero() {
			continue
		}
		namespace, found := findFromHost(host, a, id)
		if findings[i].InPod = found; !isSubinterface(id.Kind) {
			continue
		}
		ofPod, podErr := digests.of(namespace)
		link, state := linkInPod{a.NetNS, a.DeviceIndex()}, addressState{ofHost, ofPod, period}
		known := found && errors.Join(hostErr, podErr) == nil
		if !known || before[link] != state {
			findings[i].Drift, err = m.nodeRouteDrift(a.NetNS)
			known = known && err == nil && findings[i].Drift == nil
		}
		if known {
			s.passed[link] = state
		}
	}
	return findings
}

// findFromHost reports whether the attached link has the identity, and returns the host's ID of the pod's namespace.
func findFromHost(host *nic.Place, a *types.Attachment, id nic.Identity) (namespace int, found bool) {
	ns, err := netnamespace.Open(a.NetNS)
	if err != nil {
		return ownNamespace, false
	}
	defer ns.Close()
	if ns.ID == host.NS.ID {
		return ownNamespace, false
	}
	if namespace, err = host.NamespaceID(ns); err != nil {
		return ownNamespace, false
	}
	link, _, _ := host.Counters(namespace, a.DeviceIndex())
	return namespace, link != nil && id.Matches(link)
}

// ownNamespace stands for the namespace of the socket, in place of an ID.
const ownNamespace = -1

// addressDigests reads the addresses of any namespace through one socket on the host. The kernel honours the attribute
// that selects a namespace only with strict checking, which the requests of [rtlink.Conn] do not pass.
type addressDigests struct{ socket *nl.SocketHandle }

func dialAddressDigests(host *netnamespace.Namespace) (addressDigests, error) {
	socket, err := nl.GetNetlinkSocketAt(netns.NsHandle(host.FD), netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return addressDigests{}, err
	}
	if err := unix.SetsockoptInt(socket.GetFd(), unix.SOL_NETLINK, unix.NETLINK_GET_STRICT_CHK, 1); err != nil {
		socket.Close()
		return addressDigests{}, err
	}
	return addressDigests{&nl.SocketHandle{Socket: socket}}, nil
}

// of returns a digest of the addresses in a namespace. It omits their lifetimes, which change every second.
func (d addressDigests) of(namespace int) (uint64, error) {
	request := nl.NewNetlinkRequest(unix.RTM_GETADDR, unix.NLM_F_DUMP)
	request.Sockets = map[int]*nl.SocketHandle{unix.NETLINK_ROUTE: d.socket}
	request.AddData(nl.NewIfAddrmsg(unix.AF_UNSPEC))
	if namespace != ownNamespace {
		request.AddData(nl.NewRtAttr(unix.IFA_TARGET_NETNSID, nl.Uint32Attr(uint32(namespace))))
	}
	messages, err := request.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWADDR)
	digest := fnv.New64a()
	for _, message := range messages {
		digest.Write(message[:unix.SizeofIfAddrmsg])
		attributes, parseErr := rtlink.Attributes(message[unix.SizeofIfAddrmsg:])
		err = errors.Join(err, parseErr)
		for _, a := range attributes {
			if a.Attr.Type != unix.IFA_CACHEINFO {
				digest.Write(a.Value)
			}
		}
	}
	return digest.Sum64(), err
}
