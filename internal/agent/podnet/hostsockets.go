// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"sync"

	"github.com/cilium/networkdriver/pkg/netnamespace"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

// hostSockets lets the reads of one scan reuse a netlink socket in the host's network namespace, because opening one
// is expensive. Overlapping reads get a socket each, so that none waits for a slow pod. See [Mover.dialStrict].
type hostSockets struct {
	mover *Mover

	mu     sync.Mutex // guards idle and closed
	idle   *rtlink.Conn
	closed bool
}

// readPod is [hostSockets.readPod] for a single read.
func (m *Mover) readPod(path string, use func(podReader)) {
	sockets := hostSockets{mover: m}
	defer sockets.close()
	sockets.readPod(path, use)
}

// readPod calls use with the reader for the network namespace at a path, unless that namespace cannot be read.
func (s *hostSockets) readPod(path string, use func(podReader)) {
	strict, err := s.take()
	if err != nil {
		s.mover.log.Warn("Cannot read the interfaces in pods", "error", err)
		return
	}
	defer s.put(strict)
	ns, err := netnamespace.Open(path)
	if err != nil {
		return
	}
	defer ns.Close()
	if id, err := strict.NamespaceID(ns); err == nil {
		use(podReader{strict, id})
	}
}

func (s *hostSockets) take() (*rtlink.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if strict := s.idle; strict != nil {
		s.idle = nil
		return strict, nil
	}
	host, err := netnamespace.Open(s.mover.cfg.HostNetNS)
	if err != nil {
		return nil, err
	}
	defer host.Close()
	return s.mover.dialStrict(host)
}

func (s *hostSockets) put(strict *rtlink.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.idle != nil {
		strict.Close()
		return
	}
	s.idle = strict
}

// close ends the scan. A read that outlasts it closes its own socket.
func (s *hostSockets) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.idle != nil {
		s.idle.Close()
	}
	s.idle, s.closed = nil, true
}
