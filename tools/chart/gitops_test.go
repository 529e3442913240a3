// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/networks"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	drivertypes "github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// gitOps is a cluster with the chart's permissions and policies. The test plays the agents.
type gitOps struct {
	*cluster
	t      testing.TB
	checks healthChecks
}

func startGitOps(t testing.TB) *gitOps {
	g := &gitOps{cluster: startCluster(t), t: t}
	g.namespace(t, "kube-system")
	values := enabled()
	values["ciliumNodes"] = map[string]any{"create": true}
	g.install(t, values, Options{})
	require.Eventually(t, func() bool {
		g.mapper.Reset()
		return g.apply(t, "", metav1.PatchOptions{DryRun: dryRun}, g.site("probe", "probe", 0)...) == nil
	}, testTimeout, 100*time.Millisecond)
	return g
}

// TestAPIGitOps runs the operator on the manual's objects.
func TestAPIGitOps(t *testing.T) {
	t.Parallel() // It mostly waits until failures have lasted.
	g := startGitOps(t)
	g.checks = readHealthChecks(t)

	// A site is a ClusterConfig with its own nodes, and a network of the same name.
	sites := map[string]int{
		"works": 3, "wrong-pf": 2, "old-agents": 2, "too-many": 2, "one-wrong": 2, "one-dead": 3, "dead-and-wrong": 3,
		"all-dead": 1, "no-nodes": 0, "slow": 2,
	}
	for name, nodes := range sites {
		g.write(g.site(name, name, nodes)...)
	}
	g.write(g.site("misspelled", "vsf", 1)...)
	t.Log("The operator is stopped.")
	g.expect("works", waits, waits, "")
	stop := g.startOperator()

	g.expect("no-nodes", healthy, healthy, "no existing node")
	g.expect("works", waits, waits, "works-0: no agent has reported")
	const missing, tooMany = "PF ens1f1: the node has no interface of this name", "PF ens1f0 has at most 7 VFs"
	for node, status := range map[string]nodeStatus{
		"works-0": serves(0), "works-1": serves(0), "works-2": serves(4), "misspelled-0": serves(0),
		"wrong-pf-0": failed(missing), "wrong-pf-1": failed(missing), "too-many-0": failed(tooMany),
		"too-many-1": failed(tooMany), "old-agents-0": ofRelease060(failed(missing)),
		"old-agents-1": ofRelease060(failed(missing)), "one-wrong-0": failed(missing), "one-wrong-1": serves(0),
		"one-dead-0": serves(0), "one-dead-1": dead(serves(0)), "one-dead-2": serves(0),
		"dead-and-wrong-0": dead(serves(0)), "dead-and-wrong-1": failed(missing), "dead-and-wrong-2": failed(missing),
		"all-dead-0": dead(serves(0)), "slow-0": failed(missing),
	} {
		g.report(node, status)
	}
	g.expect("wrong-pf", waits, waits, missing) // It has not lasted yet.
	g.expect("works", healthy, healthy, "3 of 3 nodes")
	g.expect("one-dead", healthy, healthy, "2 of 3 nodes serve it; one-dead-1: the agent is not ready (AgentGone)")
	g.expect("one-wrong", healthy, healthy, missing)
	g.expectOf(v2alpha1.ClusterConfigKind, "misspelled", healthy, healthy, "1 of 1 nodes")
	g.expectOf(v2alpha1.NetworkKind, "misspelled", waits, waits, "no config has the pool vsf")
	for _, kind := range []string{v2alpha1.ClusterConfigKind, v2alpha1.NetworkKind} {
		g.expectOf(kind, "all-dead", healthy, waits, "AgentGone")
		require.EqualValues(t, 2, g.get(kind, "one-dead").Object["status"].(map[string]any)["servingNodes"])
	}
	versions := func() string {
		return g.get(v2alpha1.ClusterConfigKind, "works").GetResourceVersion() + " " +
			g.get(v2alpha1.NetworkKind, "works").GetResourceVersion()
	}
	before := versions()
	g.report("works-0", serves(4))
	g.report("works-2", serves(1))

	t.Run("Classes", func(t *testing.T) { (&gitOps{g.cluster, t, g.checks}).testClasses() })
	t.Run("Teams", func(t *testing.T) { (&gitOps{g.cluster, t, g.checks}).testTeams() })
	t.Run("Unowned", func(t *testing.T) { (&gitOps{g.cluster, t, g.checks}).testUnowned() })
	t.Run("Rails", func(t *testing.T) { (&gitOps{g.cluster, t, g.checks}).testRails() })
	t.Run("HelmWait", g.testHelmWait)

	for name, cause := range map[string]string{
		"wrong-pf": missing, "old-agents": missing, "dead-and-wrong": missing, "too-many": tooMany,
	} {
		g.expect(name, fails, fails, cause)
	}
	g.expect("slow", waits, waits, missing)
	g.expect("one-wrong", healthy, healthy, missing)
	require.Equal(t, before, versions(), "pods that start and stop have caused a write")

	t.Log("A node that is repaired is enough, and an edit needs the operator again.")
	g.report("wrong-pf-1", serves(0))
	g.expect("wrong-pf", healthy, healthy, "1 of 2 nodes")
	g.patch(v2alpha1.ClusterConfigKind, "no-nodes",
		`{"spec": {"nodeGroups": [{"name": "a", "nodeSelector": {}, "patch": {"poolz": []}}]}}`)
	g.expectOf(v2alpha1.ClusterConfigKind, "no-nodes", fails, fails, "poolz")
	g.expectOf(v2alpha1.NetworkKind, "no-nodes", waits, waits, "ClusterConfig no-nodes has its pool, but is not in effect")
	t.Run("LargeNetworks", func(t *testing.T) { (&gitOps{g.cluster, t, g.checks}).testLargeNetworks() })
	stop()
	g.patch(v2alpha1.NetworkKind, "works", `{"spec": {"mtu": 1400}}`)
	g.expectOf(v2alpha1.NetworkKind, "works", waits, waits, "")
}

// site returns the manual's config and its first network under another name, and the config's nodes.
func (g *gitOps) site(name, networksPool string, nodes int) []*unstructured.Unstructured {
	blocks := gitOpsBlocks(g.t, "sriov-pool")
	clusterConfig := strings.NewReplacer("all-nodes", name, "sriov-pool", name,
		"\nspec:\n", "\nspec:\n  nodeSelector: {matchLabels: {site: "+name+"}}\n").Replace(blocks[0])
	network := strings.NewReplacer("backup", name, "sriov-pool", networksPool).Replace(blocks[1])
	all := objects(g.t, []byte(clusterConfig+"---\n"+network))
	for i := range nodes {
		all = append(all, object(g.t,
			"{apiVersion: cilium.io/v2, kind: CiliumNode, metadata: {name: %s-%d, labels: {site: %[1]s}}}", name, i))
	}
	return all
}

func (g *gitOps) startOperator() (stop func()) {
	restConfig := rest.CopyConfig(g.config)
	restConfig.Impersonate.UserName = "system:serviceaccount:kube-system:cilium-network-driver-operator"
	h := hive.New(job.Cell, cell.SimpleHealthCell, statedb.Cell, health.Cell, config.Cell(config.DefaultConfig()), networks.Cell,
		cell.Provide(
			func(jobs job.Registry, health cell.Health) job.Group { return jobs.NewGroup(health) },
			func() (*rest.Config, prometheus.Registerer) { return restConfig, prometheus.NewRegistry() }))
	hive.AddConfigOverride(h, func(c *config.Config) {
		c.EnableNetworkDriver = true
		c.K8sNamespace = "kube-system"
	})
	log := slog.New(slog.DiscardHandler)
	require.NoError(g.t, h.Start(log, g.t.Context()))
	stop = sync.OnceFunc(func() { require.NoError(g.t, h.Stop(log, context.Background())) })
	g.t.Cleanup(stop)
	return stop
}

type nodeStatus func(pool string) v2alpha1.CiliumNetworkDriverNodeConfigStatus

// serves is a node with four VFs, of which pods have some.
func serves(used int) nodeStatus {
	return func(pool string) v2alpha1.CiliumNetworkDriverNodeConfigStatus {
		v := nodestatus.View{Advertised: map[string]int{pool: 4}, Free: map[string]int{pool: 4 - used}}
		for range used {
			v.Allocations = append(v.Allocations, &tables.DRAAllocation{Pool: pool})
		}
		return v.Status()
	}
}

func failed(message string) nodeStatus {
	return func(pool string) v2alpha1.CiliumNetworkDriverNodeConfigStatus {
		return nodestatus.View{Pools: []string{pool}, Reports: []*discovery.Report{{
			Manager: "sr-iov", Problems: []drivertypes.Problem{{Field: "sriov.ifaces[0]", Message: message}},
			PFs: []v2alpha1.PFStatus{{Entry: "sriov.ifaces[0]", Name: "ens1f0", State: v2alpha1.PFFailed, Message: message}},
		}}}.Status()
	}
}

func ofRelease060(present nodeStatus) nodeStatus {
	return func(pool string) v2alpha1.CiliumNetworkDriverNodeConfigStatus {
		status := present(pool)
		status.Problems = nil
		return status
	}
}

func dead(last nodeStatus) nodeStatus {
	return func(pool string) v2alpha1.CiliumNetworkDriverNodeConfigStatus {
		status := last(pool)
		status.Conditions[0].Status = metav1.ConditionUnknown
		status.Conditions[0].Reason = "AgentGone"
		return status
	}
}

func (g *gitOps) report(node string, of nodeStatus) {
	status := of(node[:strings.LastIndex(node, "-")])
	status.ObservedGeneration = 1
	for i := range status.Conditions {
		status.Conditions[i].LastTransitionTime = metav1.Now()
	}
	patch, err := json.Marshal([]any{map[string]any{"op": "add", "path": "/status", "value": status}})
	require.NoError(g.t, err)
	g.eventually(func(t *assert.CollectT) {
		_, err := g.of(v2alpha1.NodeConfigKind).
			Patch(g.t.Context(), node, types.JSONPatchType, patch, metav1.PatchOptions{}, "status")
		require.NoError(t, err)
	})
}

// expect waits for the verdicts on both objects of a site.
func (g *gitOps) expect(site, withoutCheck, withCheck, message string) {
	g.t.Helper()
	g.expectOf(v2alpha1.ClusterConfigKind, site, withoutCheck, withCheck, message)
	g.expectOf(v2alpha1.NetworkKind, site, withoutCheck, withCheck, message)
}

func (g *gitOps) expectOf(kind, name, withoutCheck, withCheck, message string) {
	g.t.Helper()
	g.eventually(func(t *assert.CollectT) {
		o := g.get(kind, name)
		status := fmt.Sprint(kind, " ", name, ": ", o.Object["status"])
		require.Equal(t, []string{withoutCheck, withCheck, withCheck},
			[]string{byKstatus(t, o), g.checks.byFlux(t, o), g.checks.byArgoCD(t, o)}, status)
		require.Contains(t, status, message)
	})
}

func (g *gitOps) eventually(check func(*assert.CollectT)) {
	g.t.Helper()
	require.EventuallyWithT(g.t, check, testTimeout, 100*time.Millisecond)
}

func (g *gitOps) of(kind string) dynamic.ResourceInterface {
	return g.objects.Resource(v2alpha1.SchemeGroupVersion.WithResource(strings.ToLower(kind) + "s"))
}

func (g *gitOps) get(kind, name string) *unstructured.Unstructured {
	o, err := g.of(kind).Get(g.t.Context(), name, metav1.GetOptions{})
	assert.NoError(g.t, err)
	return o
}

func (g *gitOps) patch(kind, name, patch string) {
	_, err := g.of(kind).Patch(g.t.Context(), name, types.MergePatchType, []byte(patch), metav1.PatchOptions{})
	require.NoError(g.t, err)
}

func (g *gitOps) write(all ...*unstructured.Unstructured) {
	g.t.Helper()
	require.NoError(g.t, g.apply(g.t, "", metav1.PatchOptions{}, all...))
}
