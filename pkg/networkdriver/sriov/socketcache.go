// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"sync"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/rescan"
	"github.com/cilium/networkdriver/pkg/nic"
)

// socketIdleTimeout is how long an unused socket stays open. It is longer than the scan interval, and finite because
// nothing else closes the socket.
const socketIdleTimeout = 2 * rescan.PollInterval

// socketCache keeps a netlink socket open between calls. Preparing a VF takes about a dozen calls, and opening and
// closing a socket costs more than most of them.
type socketCache struct {
	mu     sync.Mutex // guards the fields below
	idle   *nic.Place
	expiry *time.Timer
}

// use calls do with the cached socket, or with a new one. It discards the socket after a failure, because unread
// replies may remain in it.
func (s *socketCache) use(open func() (*nic.Place, error), do func(*nic.Place) error) (err error) {
	host := s.swap(nil)
	if host == nil {
		host, err = open()
		if err != nil {
			return err
		}
	}
	if err := do(host); err != nil {
		host.Close()
		return err
	}
	s.replace(host)
	return nil
}

// replace caches the socket, which may be nil, and closes the previous one.
func (s *socketCache) replace(host *nic.Place) {
	if former := s.swap(host); former != nil {
		former.Close()
	}
}

func (s *socketCache) swap(host *nic.Place) (former *nic.Place) {
	s.mu.Lock()
	defer s.mu.Unlock()
	former = s.idle
	s.idle = host
	switch {
	case host == nil:
	case s.expiry == nil:
		s.expiry = time.AfterFunc(socketIdleTimeout, panics.Guard(func() { s.replace(nil) }))
	default:
		s.expiry.Reset(socketIdleTimeout)
	}
	return former
}
