// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package convert

import (
	"net/netip"
	"strings"

	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/types"
)

// readNVPool reads an IPPool of NVIDIA's IPAM plugin.
func (c *converter) readNVPool(root *fields, name types.NamespacedName) {
	spec, pool := root.child("spec"), &addressing{}
	s := pool.addRange(spec, "subnet", spec.text("subnet"), netip.Addr{}, netip.Addr{})
	s.gateway = spec.address("gateway")
	for _, f := range spec.children("exclusions") {
		r := netipx.IPRangeFrom(f.address("startIP"), f.address("endIP"))
		if !r.IsValid() {
			f.fail("", "is not a range of addresses")
		}
		s.excluded.AddRange(r)
	}
	pool.readRoutes(spec)
	spec.drop("perNodeBlockSize", "all nodes allocate from the whole subnet")
	if !root.source.failed() {
		c.nvPools[name.Name] = pool
	}
}

func (c *converter) readNVIPAM(a *attachment, f *fields) {
	if poolType := f.text("poolType"); poolType != "" && !strings.EqualFold(poolType, "ippool") {
		f.fail("poolType", "%.64q is not ippool; write a network with a subnet for each node", poolType)
	}
	for name := range strings.SplitSeq(f.text("poolName"), ",") {
		pool := c.nvPools[strings.TrimSpace(name)]
		if pool == nil {
			f.fail("poolName", "the input has no valid IPPool %.64q of nv-ipam; include it", name)
			return
		}
		a.subnets, a.routes = append(a.subnets, pool.subnets...), append(a.routes, pool.routes...)
	}
	checkRangeSets(f, "poolName", a.subnets)
	f.changed("type", "the driver does not know the addresses that nv-ipam has given out; stop its pods first")
}
