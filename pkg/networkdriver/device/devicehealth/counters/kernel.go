// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package counters

import (
	"fmt"
	"log/slog"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// host implements [Kernel] with netlink requests from the host network namespace.
type host struct{ *rtlink.Conn }

// OpenHost connects to the kernel in this process's network namespace.
func OpenHost(log *slog.Logger) (Kernel, error) { return openIn(log, "") }

func openIn(log *slog.Logger, netns string) (Kernel, error) {
	conn, err := rtlink.DialPath(log, netns)
	if err != nil {
		return nil, err
	}
	return host{conn}, nil
}

// Link implements [Kernel].
func (h host) Link(netns string, index int) (rtlink.Counters, string, bool, error) {
	link, counters, err := h.InNamespace(netns, index)
	if link == nil || err != nil {
		return rtlink.Counters{}, "", false, err
	}
	return counters, link.Attrs().ParentDev, true, nil
}

// VFs implements [Kernel].
func (h host) VFs(pf string) (map[int]rtlink.Counters, error) {
	link, err := h.ByName(pf)
	if err != nil {
		return nil, err
	}
	if link == nil {
		return nil, fmt.Errorf("there is no interface %s", pf)
	}
	return h.VFCounters(link.Attrs().Index)
}
