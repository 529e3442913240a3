// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"log/slog"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
)

// Config configures a [Router].
type Config struct {
	// ClusterCIDRs are the ranges that an administrator has listed, and FoundRanges returns those that the operator has
	// found. Both stay on eth0, and each may be nil. A preferred route needs ClusterCIDRs or a complete list.
	ClusterCIDRs *netipx.IPSet
	FoundRanges  func() *clusterranges.List
	// NetSysctls is a mount of /proc/sys/net.
	NetSysctls string
}

// Router changes the addresses, routes and rules in pods. It keeps no state about them: the caller opens the
// namespaces, and all else is read from the kernel.
type Router struct {
	log      *slog.Logger
	cfg      Config
	podLocks *concurrency.KeyLocks[netnamespace.ID]
}

// New returns a Router. It holds a pod's lock in podLocks while it changes what several of the pod's interfaces share.
func New(log *slog.Logger, podLocks *concurrency.KeyLocks[netnamespace.ID], cfg Config) *Router {
	if cfg.FoundRanges == nil {
		cfg.FoundRanges = func() *clusterranges.List { return nil }
	}
	return &Router{log: log, cfg: cfg, podLocks: podLocks}
}

// FoundRanges returns the ranges that the operator has found, or nil. A changed list is a new pointer.
func (rt *Router) FoundRanges() *clusterranges.List { return rt.cfg.FoundRanges() }
