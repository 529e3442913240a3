// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// The kinds of pool of NVIDIA's IPAM plugin.
const nvIPPool, nvCIDRPool = "IPPool", "CIDRPool"

type nvPoolName struct{ kind, name string }

type nvPool struct {
	addressing
	source *source
	isUsed bool
}

// unusedNVPools returns an attachment for each pool that no network of the input names. It gets a network, but
// no template.
func (c *converter) unusedNVPools() (attachments []*attachment) {
	for name, pool := range c.nvPools {
		if pool.isUsed {
			continue
		}
		a := &attachment{source: pool.source, name: types.NamespacedName{Name: name.name}, addressing: pool.addressing}
		a.ipam = ipamNVIDIA
		a.spec.NamespaceSelector = &v2alpha1.LabelSelector{}
		a.completeAddressing(c.inUse, c.isLive)
		if len(c.attachments) > 0 || c.NamespaceIsolation || len(a.cni.Routes) > 0 {
			// A network for all pools could conflict with the others.
			a.source.failf("no network of the input names this pool; include the one that does, or leave the pool out")
		}
		if !a.source.failed() {
			a.source.remarkf("no network of the input names this pool, so it becomes an untagged network for all devices")
			attachments = append(attachments, a)
		}
	}
	slices.SortFunc(attachments, func(a, b *attachment) int { return cmp.Compare(a.source.name, b.source.name) })
	return attachments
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
	pool.readRoutes(spec)
	if spec.flag("defaultGateway") {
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
	f.ignore("daemonSocket", "daemonCallTimeoutSeconds", "confDir", "logFile", "logLevel")
	if f.flag("forcePoolName") {
		f.required("poolName")
	}
	// The plugin's default is the name of the network.
	for name := range strings.SplitSeq(cmp.Or(f.rawText("poolName"), a.cniName, a.name.Name), ",") {
		pool := c.nvPools[nvPoolName{kind, strings.TrimSpace(name)}]
		if pool == nil {
			f.fail("poolName", "the input has no valid %s %.64q of nv-ipam; include it", kind, name)
			return
		}
		pool.isUsed = true
		a.subnets = append(a.subnets, pool.subnets...)
		a.routes = append(a.routes, pool.routes...)
	}
	checkRangeSets(f, "poolName", a.subnets)
	f.changed("type", "the driver does not know the addresses that nv-ipam has given out; stop its pods first")
}
