// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package convert

import (
	"net/netip"
	"strings"

	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/types"
)

// The kinds of pool of NVIDIA's IPAM plugin.
const nvIPPool, nvCIDRPool = "IPPool", "CIDRPool"

type nvPoolName struct{ kind, name string }

type nvPool struct {
	addressing
	source *source
	isUsed bool
}

func (c *converter) noteUnusedNVPools() {
	for _, pool := range c.nvPools {
		if !pool.isUsed {
			pool.source.remarkf("not carried: no network of the input names this pool; include the one that does")
		}
	}
}

// readNVPool reads an IPPool of NVIDIA's IPAM plugin.
func (c *converter) readNVPool(root *fields, name types.NamespacedName) {
	spec := root.child("spec")
	pool, s := readNVSubnet(spec, "subnet")
	s.gateway = spec.address("gateway")
	spec.drop("perNodeBlockSize", "all nodes allocate from the whole subnet")
	if !root.source.failed() {
		c.nvPools[nvPoolName{nvIPPool, name.Name}] = pool
	}
}

// readNVSubnet reads the fields that both kinds of pool have. key is the field with the subnet.
func readNVSubnet(spec *fields, key string) (*nvPool, *subnet) {
	pool := &nvPool{source: spec.source}
	s := pool.addRange(spec, key, spec.text(key), netip.Addr{}, netip.Addr{})
	for _, f := range spec.children("exclusions") {
		r := netipx.IPRangeFrom(f.address("startIP"), f.address("endIP"))
		if !r.IsValid() {
			f.fail("", "is not a range of addresses")
		}
		s.excluded.AddRange(r)
	}
	if pool.readRoutes(spec); spec.flag("defaultGateway") {
		pool.addDefaultRoute(s.cidr.Addr(), netip.Addr{}, spec)
	}
	return pool, s
}

func (c *converter) readNVIPAM(a *attachment, f *fields) {
	kind := nvIPPool
	if poolType := f.text("poolType"); strings.EqualFold(poolType, nvCIDRPool) {
		kind = nvCIDRPool
	} else if poolType != "" && !strings.EqualFold(poolType, nvIPPool) {
		f.fail("poolType", "%.64q is neither ippool nor cidrpool", poolType)
	}
	for name := range strings.SplitSeq(f.text("poolName"), ",") {
		pool := c.nvPools[nvPoolName{kind, strings.TrimSpace(name)}]
		if pool == nil {
			f.fail("poolName", "the input has no valid %s %.64q of nv-ipam; include it", kind, name)
			return
		}
		pool.isUsed = true
		a.subnets, a.routes = append(a.subnets, pool.subnets...), append(a.routes, pool.routes...)
	}
	checkRangeSets(f, "poolName", a.subnets)
	f.changed("type", "the driver does not know the addresses that nv-ipam has given out; stop its pods first")
}
