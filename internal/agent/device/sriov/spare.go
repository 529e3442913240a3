// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package sriov

import (
	"sync"
	"time"

	"github.com/cilium/networkdriver/internal/agent/device/rescan"
	"github.com/cilium/networkdriver/pkg/nic"
)

// spareFor is how long a socket is kept that nobody uses: beyond the next scan, and not for ever, since nobody else closes it.
const spareFor = 2 * rescan.PollInterval

// spare keeps the socket of one call to the kernel for the next. A claim takes a dozen, and opening and closing cost more than most of them.
type spare struct {
	mu     sync.Mutex // guards the fields below
	idle   *nic.Place
	expiry *time.Timer
}

// use calls do with the spare socket, or with a new one where there is none. One on which something failed may have answers left, and is not kept.
func (s *spare) use(open func() (*nic.Place, error), do func(*nic.Place) error) (err error) {
	host := s.swap(nil)
	if host == nil {
		if host, err = open(); err != nil {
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

// replace makes the socket, which may be nil, the spare one, and closes what was.
func (s *spare) replace(host *nic.Place) {
	if former := s.swap(host); former != nil {
		former.Close()
	}
}

func (s *spare) swap(host *nic.Place) (former *nic.Place) {
	s.mu.Lock()
	defer s.mu.Unlock()
	former, s.idle = s.idle, host
	switch {
	case host == nil:
	case s.expiry == nil:
		s.expiry = time.AfterFunc(spareFor, func() { s.replace(nil) })
	default:
		s.expiry.Reset(spareFor)
	}
	return former
}
