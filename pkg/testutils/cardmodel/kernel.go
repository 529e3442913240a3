// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cardmodel

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/nic"
)

// Pod is the name and the path of the node's only network namespace besides the host's.
const Pod = "pod"

// The namespaces' file descriptors are negative, so that closing one has no effect.
const (
	hostFD = -2
	podFD  = -3
)

// OpenNamespace implements [nic.Kernel].
func (n *Node) OpenNamespace(path string) (*netnamespace.Namespace, error) {
	pod := &netnamespace.Namespace{Path: Pod, FD: podFD, ID: netnamespace.ID{Ino: 2}}
	switch path {
	case nic.OwnNamespace:
		return &netnamespace.Namespace{FD: hostFD, ID: netnamespace.ID{Ino: 1}}, nil
	case Pod, pod.OwnPath():
		return pod, nil
	}
	return nil, fmt.Errorf("%q %w", path, netnamespace.ErrNone)
}

// Dial implements [nic.Kernel].
func (n *Node) Dial(log *slog.Logger, ns *netnamespace.Namespace) (*rtlink.Conn, error) {
	return rtlink.DialModel(log, fmt.Sprintf("the modeled namespace %q", ns.Path), socket{n, ns.Path}), nil
}

// socket implements [rtlink.Model] for one namespace.
type socket struct {
	*Node
	namespace string
}

// withRTNL runs a request with the kernel's lock, which the requests for all interfaces of a node need.
func (n *Node) withRTNL(request func() error) error {
	n.rtnl <- struct{}{}
	defer func() { <-n.rtnl }()
	n.mu.Lock()
	defer n.mu.Unlock()
	return request()
}

// stall passes time in a request. The card goes on meanwhile, so the caller's interface may be gone afterwards.
func (n *Node) stall(duration time.Duration) {
	n.stalled += duration
	n.mu.Unlock()
	defer n.mu.Lock()
	time.Sleep(duration)
}

// later changes the node after a delay, as a worker of the kernel or udev does.
func (n *Node) later(delay time.Duration, change func()) {
	time.AfterFunc(delay, func() { n.locked(change) })
}

// Stalled returns for how long requests have held the kernel's lock. No other pod's network can be set up meanwhile.
func (n *Node) Stalled() (total time.Duration) {
	n.locked(func() { total = n.stalled })
	return total
}

func (n *Node) record(words ...any) {
	line := fmt.Sprintln(words...)
	n.requests = append(n.requests, line[:len(line)-1])
}

// Requests returns the requests to change the card that came through a socket or sysfs, including those that failed.
// Examples are "vf 0 vlan 5", "vf 0 unbind", "ens1f0v0 up" and "ens1f0v0 ethtool rings".
func (n *Node) Requests() (requests []string) {
	n.locked(func() { requests = slices.Clone(n.requests) })
	return requests
}
