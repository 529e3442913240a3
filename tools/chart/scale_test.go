// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/test/lab"
)

const largeNetworks = 8

// addSmallBehindLarge returns how long a network of one namespace waits for its class and its template, right after
// the creation of large networks.
func (g *gitOps) addSmallBehindLarge(namespaces int) time.Duration {
	const namespace = "{apiVersion: v1, kind: Namespace, metadata: {name: %s-%d, labels: {team: %[1]s}}}"
	g.write(object(g.t, namespace, "small", 0))
	for i := range namespaces {
		g.write(object(g.t, namespace, "large", i))
	}
	for i := range largeNetworks {
		g.writeNetwork(fmt.Sprint("large", i), "pools: [none]", "large")
	}
	start := time.Now()
	g.writeNetwork("small", "pools: [none]", "small")
	require.Eventually(g.t, func() bool { return g.classMessage("small") != "" }, 5*testTimeout, 50*time.Millisecond)
	_, err := g.ResourceV1().ResourceClaimTemplates("small-0").Get(g.t.Context(), "small", metav1.GetOptions{})
	require.NoError(g.t, err)
	return time.Since(start)
}

func (g *gitOps) testLargeNetworks() {
	g.addSmallBehindLarge(100)
	for i := range largeNetworks {
		require.Empty(g.t, g.classMessage(fmt.Sprint("large", i)), "the small network has waited for a large one")
	}
}

func BenchmarkAPIClassBehindLargeNetworks(b *testing.B) {
	g := startGitOps(b)
	g.startOperator()
	g.writeNetwork("first", "pools: [none]", "none")
	g.awaitClass("first", "matches no namespace")
	b.ReportMetric(g.addSmallBehindLarge(500).Seconds(), "s-until-ready")
}

// BenchmarkAPIPodWithoutClaim compares the CPU time of two API servers that admit pods in turns.
func BenchmarkAPIPodWithoutClaim(b *testing.B) {
	const rounds, pods = 20, 100
	few, many := withClasses(b, 2), withClasses(b, 500)
	var withFew, withMany time.Duration
	for range rounds {
		withFew += few.admitPods(pods)
		withMany += many.admitPods(pods)
	}
	b.ReportMetric(withFew.Seconds()*1000/rounds/pods, "cpu-ms/pod-2-classes")
	b.ReportMetric(withMany.Seconds()*1000/rounds/pods, "cpu-ms/pod-500-classes")
	b.ReportMetric(float64(withMany)/float64(withFew), "ratio")
}

// withClasses returns a cluster whose policies are in effect, with classes as the operator and the plugin write them.
func withClasses(b *testing.B, count int) *gitOps {
	g := startGitOps(b)
	g.write(object(b, "{apiVersion: v1, kind: ServiceAccount, metadata: {namespace: default, name: default}}"))
	for i := range count {
		access := blueprint.Access{Network: fmt.Sprint("n", i), Driver: v2alpha1.DefaultDriverName, Pools: []string{"a"}}
		_, err := g.ResourceV1().DeviceClasses().Create(b.Context(), access.Class(), metav1.CreateOptions{})
		require.NoError(b, err)
	}
	waitDenied(b, func() error { return g.admitPod("node1", "networkdriver.cilium.io/n1: 1") })
	g.admitPods(500)
	return g
}

func (g *gitOps) admitPod(node, limits string) error {
	pod := object(g.t, `{apiVersion: v1, kind: Pod, metadata: {namespace: default, name: a},
  spec: {nodeName: %q, containers: [{name: a, image: a, resources: {limits: {%s}}}]}}`, node, limits)
	_, err := g.resource(g.t, g.objects, pod).Create(g.t.Context(), pod, metav1.CreateOptions{DryRun: dryRun})
	return err
}

// admitPods returns the API server's CPU time for pods without a claim.
func (g *gitOps) admitPods(count int) time.Duration {
	clock := int32(^g.server.PID(lab.APIServer)<<3 | 2) // as clock_getcpuclockid does
	var before, after unix.Timespec
	require.NoError(g.t, unix.ClockGettime(clock, &before))
	for range count {
		require.NoError(g.t, g.admitPod("", ""))
	}
	require.NoError(g.t, unix.ClockGettime(clock, &after))
	return time.Duration(after.Nano() - before.Nano())
}
