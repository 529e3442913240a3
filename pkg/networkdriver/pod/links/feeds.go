// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"errors"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// The reverse path filter looks up the source of a multicast packet exactly as a socket without an address looks up its
// destination. No rule or route can therefore let a routed feed pass a strict filter, and leave those sockets on eth0.

const strictFilter, looseFilter = 1, 2

// expectsFeeds reports whether a network routes IPv4 multicast.
func expectsFeeds(config types.DeviceConfig) bool {
	n := config.InPod()
	cni := config.CNISettings()
	return cni.Plugin == "" && cni.SourceRouting == nil && slices.ContainsFunc(n.Routes, func(r types.Route) bool {
		return r.To.Addr().Is4() && ipspec.IsMulticast(r.To)
	})
}

// loosenFilter loosens a strict filter that an interface has inherited from the node. conf is the directory ipv4/conf.
func loosenFilter(conf, name string) error {
	filter := confSysctl{conf, "rp_filter"}
	ofAll, allErr := filter.read("all")
	own, err := filter.read(name)
	if err := errors.Join(allErr, err); err != nil || max(ofAll, own) != strictFilter {
		return err
	}
	// The strict filter has also kept two devices in one subnet from answering ARP for each other.
	return errors.Join(confSysctl{conf, "arp_filter"}.write(name, 1), filter.write(name, looseFilter))
}
