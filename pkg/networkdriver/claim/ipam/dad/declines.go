// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dad

import (
	"net"
	"slices"
	"sync"
	"time"
)

// A DHCP server withholds a declined address from all clients, in Kea's case for a day. These limits keep a host that
// answers every probe from using up the server's pool through this node.
const (
	declineTime = 24 * time.Hour
	// maxDeclinesForHost and maxDeclines limit the declines in one network, for one MAC address and in total.
	maxDeclinesForHost, maxDeclines = 2, 16
)

// declines remembers, in memory only, the leases that the agent has declined.
type declines struct {
	mu     sync.Mutex // guards recent
	recent []decline
}

type decline struct {
	network, mac string
	at           time.Time
}

// allow reports whether a lease may be declined because of the host, and counts the decline if so.
func (d *declines) allow(network string, host net.HardwareAddr) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.recent = slices.DeleteFunc(d.recent, func(old decline) bool { return time.Since(old.at) >= declineTime })
	var total, forHost int
	for _, old := range d.recent {
		if old.network == network {
			total++
			if old.mac == host.String() {
				forHost++
			}
		}
	}
	if total >= maxDeclines || forHost >= maxDeclinesForHost {
		return false
	}
	d.recent = append(d.recent, decline{network, host.String(), time.Now()})
	return true
}
