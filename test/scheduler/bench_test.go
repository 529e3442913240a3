// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package scheduler

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// BenchmarkPod compares the cost of a pod of the second of two pools with that of a pod with a device plugin's resource.
func BenchmarkPod(b *testing.B) {
	const nodes, pods = 1000, 20
	c := startCluster(b)
	perPod := func(r recipe) time.Duration {
		c.schedule(r, "", 1) // The first pod compiles the selectors.
		return c.cpu(func() { c.schedule(r, "", pods) }) / pods
	}
	c.each(nodes, func(i int) error { return c.addNode(fmt.Sprint("node", i), "") })
	plugin := perPod(recipe{limits: corev1.ResourceList{pluginResource: resource.MustParse("1")}})
	b.ReportMetric(milliseconds(plugin), "plugin-ms/pod")
	for _, publish := range []string{v2alpha1.PublishPFs, v2alpha1.PublishVFs} {
		c.clear()
		both := rails(2, manyVFs, publish)
		r := onRails("", both[1:], true)
		size := 0
		c.addClasses(r)
		c.each(nodes, func(i int) error { return c.addSlices(slicesOf(fmt.Sprint("node", i), both, "")) })
		for _, slice := range slicesOf("node0", both, "") {
			size += slice.Size()
		}
		cost := perPod(r)
		b.ReportMetric(milliseconds(cost), publish+"-ms/pod")
		b.ReportMetric(float64(cost)/float64(plugin), publish+"/plugin")
		b.ReportMetric(float64(size)/1024, publish+"-KiB/node")
	}
	b.ReportMetric(0, "ns/op")
}

// BenchmarkGiveUp measures one attempt to schedule each of our recipes on the node that is worst for it.
func BenchmarkGiveUp(b *testing.B) {
	c := startCluster(b)
	require.NoError(b, c.addNode("node", "bad"))
	c.measureGiveUp(deadRailRecipes(v2alpha1.PublishPFs)[0]) // The first attempt also sets up CEL.
	for _, r := range append(ours(b), deadRailRecipes(v2alpha1.PublishPFs)...) {
		b.Run(r.name, func(b *testing.B) { c.with(b).measureGiveUp(r) })
	}
	for _, r := range deadRailRecipes(v2alpha1.PublishVFs) {
		b.Run("control/"+r.name, func(b *testing.B) { c.with(b).measureGiveUp(r) })
	}
}

func (c *cluster) measureGiveUp(r recipe) {
	broken, steps := r.worstFault(c.b)
	published := r.slices("node", broken)
	if broken == "" {
		published = nil // Only a node without any of its pools is unsuitable.
	}
	c.clear()
	c.addClasses(r)
	require.NoError(c.b, c.addSlices(published))
	c.b.ReportMetric(milliseconds(c.cpu(func() { c.refuse(r, "bad") })), "cpu-ms")
	c.b.ReportMetric(float64(steps), "steps")
	c.b.ReportMetric(0, "ns/op")
}

func deadRailRecipes(publish string) []recipe {
	return []recipe{
		onRails("eight-rails-of-8-"+publish, rails(8, 8, publish), false),
		onRails("four-limits-of-64-"+publish, rails(4, manyVFs, publish), true),
	}
}

// BenchmarkDeadRail schedules four pods with many networks and one without, while one node of 20 has its last rail down.
func BenchmarkDeadRail(b *testing.B) {
	const nodes = 20
	c := startCluster(b)
	c.each(nodes, func(i int) error { return c.addNode(fmt.Sprint("node", i), "") })
	for _, r := range deadRailRecipes(v2alpha1.PublishPFs) {
		b.Run(r.name, func(b *testing.B) {
			c := c.with(b)
			c.clear()
			c.addClasses(r)
			last := r.pools[len(r.pools)-1]
			c.each(nodes, func(i int) error {
				down := ""
				if i == 0 {
					down = last.PoolName + "/" + last.ports[0]
				}
				return c.addSlices(slicesOf(fmt.Sprint("node", i), r.pools, down))
			})
			b.ReportMetric(milliseconds(c.cpu(func() {
				require.NotContains(b, c.schedule(r, "", 4), "node0")
				c.schedule(recipe{}, "", 1)
			})), "cpu-ms")
			b.ReportMetric(0, "ns/op")
		})
	}
}
