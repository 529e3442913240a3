// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

var networkResource = v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.NetworkResource)

// wishCluster is a cluster with a running operator.
type wishCluster struct {
	*cluster
	t        *testing.T
	operator *replica
}

func startWishCluster(t *testing.T) *wishCluster {
	c := &wishCluster{cluster: startCluster(t), t: t}
	require.NoError(t, c.installCRDs(t.Context()))
	var err error
	c.operator, err = c.startReplica(t, func(c *Config) { c.NetworkDriverWriteQPS = 1000 })
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.operator.stop()) })
	return c
}

// apply applies an object without force, as a GitOps tool that reports conflicts does.
func (c *wishCluster) apply(resource schema.GroupVersionResource, kind, name, rest string) *unstructured.Unstructured {
	c.t.Helper()
	object := &unstructured.Unstructured{}
	require.NoError(c.t, json.Unmarshal([]byte(rest), &object.Object))
	object.SetGroupVersionKind(resource.GroupVersion().WithKind(kind))
	object.SetName(name)
	stored, err := c.dynamic.Resource(resource).Apply(c.t.Context(), name, object, metav1.ApplyOptions{FieldManager: "gitops"})
	require.NoError(c.t, err)
	return stored
}

func (c *wishCluster) node(name, rack string) {
	c.apply(nodeResource, v2alpha1.CiliumNodeKind, name, fmt.Sprintf(`{"metadata": {"labels": {"rack": %q}}, "spec": {}}`, rack))
}

// network applies a network on a macvlan parent. An empty rack selects all nodes.
func (c *wishCluster) network(name, nic, rack string) {
	selector := ""
	if rack != "" {
		selector = fmt.Sprintf(`, "nodeSelector": {"matchLabels": {"rack": %q}}`, rack)
	}
	c.apply(networkResource, v2alpha1.NetworkKind, name, fmt.Sprintf(
		`{"spec": {"namespaceSelector": {}, "deviceClass": {}, "device": {"macvlan": {"ifName": %q}%s}}}`, nic, selector))
}

func (c *wishCluster) delete(resource schema.GroupVersionResource, name string) {
	if err := c.dynamic.Resource(resource).Delete(c.t.Context(), name, metav1.DeleteOptions{}); !apierrors.IsNotFound(err) {
		require.NoError(c.t, err)
	}
}

func listAs[T any](ctx context.Context, t require.TestingT, c *cluster, resource schema.GroupVersionResource) []T {
	list, err := c.dynamic.Resource(resource).List(ctx, metav1.ListOptions{})
	require.NoError(t, err)
	all := make([]T, len(list.Items))
	for i := range all {
		require.NoError(t, runtime.DefaultUnstructuredConverter.FromUnstructured(list.Items[i].Object, &all[i]))
	}
	return all
}

// seenConfig is what a node config says.
type seenConfig struct {
	Generated bool
	Pool      string
	NICs      []string
}

func (c *wishCluster) await(want map[string]seenConfig, steps ...string) {
	c.t.Helper()
	require.EventuallyWithT(c.t, func(t *assert.CollectT) {
		seen := map[string]seenConfig{}
		for _, n := range listAs[v2alpha1.CiliumNetworkDriverNodeConfig](c.t.Context(), t, c.cluster, nodeConfigResource) {
			s := seenConfig{Generated: n.Labels[v2alpha1.LabelManagedBy] != ""}
			for _, pool := range n.Spec.Pools {
				s.Pool += pool.PoolName
			}
			for _, wish := range n.Wishes {
				s.NICs = append(s.NICs, wish.Macvlan.IfName)
			}
			seen[n.Name] = s
		}
		assert.Equal(t, want, seen)
	}, time.Minute, 30*time.Millisecond, "after %q", steps)
}

// TestAPIWishesFollowFromWhatExists changes networks, nodes and both kinds of config in a random order.
func TestAPIWishesFollowFromWhatExists(t *testing.T) {
	c := startWishCluster(t)
	seed := uint64(time.Now().UnixNano())
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	// The ClusterConfig selects only the rack a, and people write only the config of the node m, which is never in it.
	racks := map[string]string{}
	hasClusterConfig := false
	written := ""
	var steps []string
	for step := range 150 {
		network, node := pick("x", "y", "z"), pick("m", "n", "o")
		action := pick("network", "network", "network", "-network", "-network", "node", "node", "-node", "config", "-config", "write", "-write")
		steps = append(steps, action+" "+network+" "+node)
		switch action {
		case "network":
			c.network(network, pick("eth0", "eth1"), pick("", "a", "b"))
		case "-network":
			c.delete(networkResource, network)
		case "node":
			racks[node] = pick("a", "b", "c")
			if node == "m" {
				racks[node] = pick("b", "c")
			}
			c.node(node, racks[node])
		case "-node":
			delete(racks, node)
			c.delete(nodeResource, node)
		case "config":
			hasClusterConfig = true
			c.apply(clusterConfigResource, v2alpha1.ClusterConfigKind, "rack-a",
				`{"spec": {"nodeSelector": {"matchLabels": {"rack": "a"}}, "spec": {"pools": [{"name": "mirrored"}]}}}`)
		case "-config":
			hasClusterConfig = false
			c.delete(clusterConfigResource, "rack-a")
		case "write":
			written = pick("mine", "yours")
			c.apply(nodeConfigResource, v2alpha1.NodeConfigKind, "m", fmt.Sprintf(`{"spec": {"pools": [{"name": %q}]}}`, written))
		case "-write":
			written = ""
			c.delete(nodeConfigResource, "m")
		}
		if step%3 != 2 { // Most changes meet an operator that is still busy.
			continue
		}
		networks := listAs[v2alpha1.CiliumNetworkDriverNetwork](t.Context(), t, c.cluster, networkResource)
		slices.SortStableFunc(networks, func(a, b v2alpha1.CiliumNetworkDriverNetwork) int {
			return a.CreationTimestamp.Compare(b.CreationTimestamp.Time)
		})
		want := map[string]seenConfig{}
		for _, node := range []string{"m", "n", "o"} {
			s := seenConfig{Generated: hasClusterConfig && racks[node] == "a"}
			asked := map[string]bool{}
			if s.Generated {
				s.Pool = "mirrored"
			} else if node == "m" {
				s.Pool = written
			}
			for _, n := range networks {
				nic := n.Spec.Device.Macvlan.IfName
				rack := string(cmp.Or(n.Spec.Device.NodeSelector, &v2alpha1.LabelSelector{}).MatchLabels["rack"])
				if racks[node] != "" && (rack == "" || rack == racks[node]) && !asked[nic+rack] {
					s.NICs = append(s.NICs, nic)
					asked[nic+rack] = true
				}
			}
			if s.Pool != "" || len(s.NICs) > 0 {
				want[node] = s
			}
		}
		c.await(want, steps...)
	}
	require.NotContains(t, c.operator.log.String(), "Took over")
}

func TestAPIWishesLeaveAnAppliedSpecAlone(t *testing.T) {
	c := startWishCluster(t)
	apply := func() string {
		return c.apply(nodeConfigResource, v2alpha1.NodeConfigKind, "n", `{"spec": {"pools": [{"name": "mine"}]}}`).GetResourceVersion()
	}
	c.node("n", "a")
	c.network("x", "eth0", "")
	c.await(map[string]seenConfig{"n": {NICs: []string{"eth0"}}})
	apply()
	c.network("y", "eth1", "")
	c.await(map[string]seenConfig{"n": {Pool: "mine", NICs: []string{"eth0", "eth1"}}})
	before := listAs[v2alpha1.CiliumNetworkDriverNodeConfig](t.Context(), t, c.cluster, nodeConfigResource)[0]
	require.Equal(t, before.ResourceVersion, apply(), "the apply changes nothing")

	// A network that lists a pool keeps it.
	c.apply(networkResource, v2alpha1.NetworkKind, "z", `{"spec": {"namespaceSelector": {}, "pools": ["macvlan-eth1"]}}`)
	c.delete(networkResource, "y")
	c.delete(networkResource, "x")
	c.await(map[string]seenConfig{"n": {Pool: "mine", NICs: []string{"eth1"}}})
	c.delete(networkResource, "z")
	c.await(map[string]seenConfig{"n": {Pool: "mine"}})
}

// Helm 3 takes over an existing NodeConfig without writing its spec. The changelog therefore advises kubectl apply,
// which sends a merge patch.
func TestAPIWishesLeaveAPatchedSpecAlone(t *testing.T) {
	c := startWishCluster(t)
	c.node("n", "a")
	c.network("x", "eth0", "")
	c.await(map[string]seenConfig{"n": {NICs: []string{"eth0"}}})
	_, err := c.dynamic.Resource(nodeConfigResource).Patch(t.Context(), "n", types.MergePatchType,
		[]byte(`{"spec": {"pools": [{"name": "mine"}]}}`),
		metav1.PatchOptions{FieldManager: "kubectl-client-side-apply"})
	require.NoError(t, err)
	c.network("y", "eth1", "")
	c.await(map[string]seenConfig{"n": {Pool: "mine", NICs: []string{"eth0", "eth1"}}})
	c.delete(networkResource, "x")
	c.delete(networkResource, "y")
	c.await(map[string]seenConfig{"n": {Pool: "mine"}})
}

// TestAPIEqualWishWritesNothing has 1,000 nodes and 200 networks.
func TestAPIEqualWishWritesNothing(t *testing.T) {
	c := startWishCluster(t)
	want := map[string]seenConfig{}
	for i := range 200 {
		c.network(fmt.Sprintf("n%03d", i), "eth0", []string{"", "a"}[i%2])
	}
	for i := range 1000 {
		rack := []string{"b", "a"}[i%2]
		c.node(fmt.Sprint("node", i), rack)
		want[fmt.Sprint("node", i)] = seenConfig{NICs: slices.Repeat([]string{"eth0"}, 1+i%2)}
	}
	c.await(want)
	c.operator.traffic.reset()
	c.network("same", "eth0", "")
	c.network("same-rack", "eth0", "a")
	// The control comes through the same watch, so the operator has seen the others when it writes this one.
	c.network("zz-control", "eth1", "c")
	c.node("control", "c")
	want["control"] = seenConfig{NICs: []string{"eth0", "eth1"}}
	c.await(want)
	require.LessOrEqual(t, c.operator.traffic.count("PATCH", v2alpha1.NodeConfigResource), 1, "only the control's")
	require.Equal(t, 1, c.operator.traffic.count("POST", v2alpha1.NodeConfigResource))
}

func TestKeptWishKeepsItsPlace(t *testing.T) {
	wish := func(name string) (w v2alpha1.Wish) {
		w.Key = name
		w.Pool = name
		return w
	}
	older, kept, newer := wish("a"), wish("b"), wish("c")
	w := wishList{listed: sets.New("b"), distinct: []networkWish{
		{wish: &older, nodes: labels.Everything()}, {wish: &newer, nodes: labels.Everything()},
	}}
	require.Equal(t, []v2alpha1.Wish{older, kept, newer}, w.forNode(nil, &nodeConfig{Wishes: []v2alpha1.Wish{older, kept}}))
	require.Equal(t, []v2alpha1.Wish{kept, older, newer}, w.forNode(nil, &nodeConfig{Wishes: []v2alpha1.Wish{kept, older}}))
}
