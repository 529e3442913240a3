// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"maps"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1/devicematch"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
)

const (
	// maxCombinations is how many combinations of VFs the scheduler may have to try on a node that lacks one of a pod's
	// devices. It serves no other pod meanwhile.
	maxCombinations = 500
	// assumedVFs is the size of a pool if the input does not give it.
	assumedVFs = 64
)

// draw is one request of a pod for the devices of a resource.
type draw struct {
	key   string
	count int
}

// drawsOf returns the requests that a workload's networks and limits become.
func (c *converter) drawsOf(w *workload) (draws []draw) {
	replaced := map[string]bool{}
	for _, a := range w.attachments {
		if a != nil && a.plugin != pluginBond {
			replaced[a.resourceName] = true
			draws = append(draws, draw{c.findResource(a.resourceName), 1})
		}
	}
	for _, container := range w.pod.Spec.Containers {
		limits := container.Resources.Limits
		for _, name := range slices.Sorted(maps.Keys(limits)) {
			if key := c.findResource(string(name)); key != "" && !replaced[string(name)] {
				draws = append(draws, draw{key, int(new(limits[name]).Value())})
			}
		}
	}
	return draws
}

// shortenSearches makes pools publish PFs where a workload would otherwise make the scheduler try many combinations of
// VFs. It warns where that is not possible.
func (c *converter) shortenSearches(attachments []*attachment) {
	// A published PF has no attributes of single VFs, and one request takes it only once.
	needsVFs := map[string]bool{}
	for _, a := range attachments {
		if host := c.hostOf(a); host != nil {
			needsVFs[host.resourceKey] = true
		}
	}
	for _, w := range c.workloads {
		for _, d := range c.drawsOf(w) {
			if d.count > 1 {
				needsVFs[d.key] = true
			}
		}
	}
	for _, w := range c.workloads {
		draws := c.drawsOf(w)
		if c.combinations(draws) <= maxCombinations {
			continue
		}
		for _, p := range c.pools {
			if p.vfs() > 1 && !needsVFs[p.resourceKey] &&
				slices.ContainsFunc(draws, func(d draw) bool { return d.key == p.resourceKey }) {
				p.publishesPFs = true
				c.general["Pools with publish: PFs keep the scheduler fast for pods with several networks. "+
					"They need the feature gate DRAConsumableCapacity."] = true
			}
		}
		if c.combinations(draws) > maxCombinations {
			w.doubts = append(w.doubts, "a node that lacks one of its VFs can stall the scheduler, and a limit above 1 or "+
				"a VF's address rules out publish: PFs; give each VF its own request or network, and set publish: PFs in its pools")
		}
	}
}

// combinations estimates how many choices the scheduler tries before it finds that a pod's last request fails. Any
// request can be the last one.
func (c *converter) combinations(draws []draw) float64 {
	total := 1.0
	least := 0.0
	for _, d := range draws {
		vfs := 1
		for _, p := range c.pools {
			if p.resourceKey == d.key && !p.publishesPFs {
				vfs = max(vfs, p.vfs())
			}
		}
		choices := 1.0
		for i := range min(d.count, vfs-d.count) {
			choices *= float64(vfs-i) / float64(i+1)
		}
		total *= choices
		if least == 0 || choices < least {
			least = choices
		}
	}
	return total / max(least, 1)
}

// vfs estimates the number of the pool's VFs on a node.
func (p *pool) vfs() (n int) {
	switch {
	case !slices.Contains(p.filter.DeviceManagers, devicekind.SRIOV):
		return 0
	case len(p.filter.PciAddrs) > 0:
		return len(p.filter.PciAddrs)
	}
	perPF := assumedVFs
	if len(p.ifaces) > 0 && p.ifaces[0].VfCount > 0 {
		perPF = int(p.ifaces[0].VfCount)
	} else if p.pfs != nil && p.pfs.VfCount > 0 {
		perPF = int(p.pfs.VfCount)
	}
	pfs := p.filter.PfNames
	if len(pfs) == 0 {
		pfs = p.filter.PfPciAddrs
	}
	for _, value := range pfs {
		_, ranges, _ := devicematch.SplitVFs(value)
		if len(ranges) == 0 {
			n += perPF
		}
		for _, r := range ranges {
			n += r[1] - r[0] + 1
		}
	}
	return cmp.Or(n, perPF)
}
