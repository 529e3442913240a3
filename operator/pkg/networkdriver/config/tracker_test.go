// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
)

// oneNode returns a tracker with node n, labeled a=1, and config a, which selects it. The node config does not exist
// yet.
func oneNode(t *testing.T) testTracker {
	t.Helper()
	l := newTestTracker(t)
	b := newBatch()
	b.clusterConfigs["a"] = clusterConfigEvent("a", 0, map[string]v2alpha1.LabelValue{"a": "1"}, 1)
	b.nodes["n"] = labelled("n", "1")
	w := l.apply(b)
	require.Contains(t, w.nodes, "n")
	require.Equal(t, opCreate, l.plan("n").operation)
	return l
}

func labelled(name, value string) event[*metav1.PartialObjectMetadata] {
	return event[*metav1.PartialObjectMetadata]{object: &metav1.PartialObjectMetadata{ObjectMeta: metav1.ObjectMeta{
		Name: name, Labels: map[string]string{"a": value},
	}}}
}

// state returns a node config as a watch reports it.
func state(name, uid string, version int, digest digest) *nodeConfig {
	return &nodeConfig{
		ObjectMeta: metav1.ObjectMeta{
			Name: name, UID: types.UID(uid), ResourceVersion: strconv.Itoa(version), Generation: int64(version),
			Labels:      map[string]string{v2alpha1.LabelManagedBy: v2alpha1.ManagedByOperator},
			Annotations: map[string]string{v2alpha1.AnnotationClusterConfig: "a"},
		},
		Digest: digest,
	}
}

func watched(l testTracker, object *nodeConfig, gone bool) work {
	b := newBatch()
	b.nodeConfigs[object.Name] = event[*nodeConfig]{object: object, gone: gone}
	return l.apply(b)
}

func listed(l testTracker, version int, items ...*nodeConfig) work {
	b := newBatch()
	b.listing = &listing{items: items, resourceVersion: strconv.Itoa(version), newestKnown: l.newest()}
	return l.apply(b)
}

// TestLateEvents checks that a late watch event from before a write does not count as a change.
func TestLateEvents(t *testing.T) {
	l := oneNode(t)
	c := l.plan("n")
	l.wrote(c, state("n", "u", 10, c.digest))
	require.Equal(t, opNone, l.plan("n").operation)
	require.Empty(t, watched(l, state("n", "u", 9, digest{1}), false).nodes, "an older state")
	require.Empty(t, watched(l, state("n", "u", 10, c.digest), false).nodes, "the same state")
	require.Zero(t, l.totals().drifts)
	require.Contains(t, watched(l, state("n", "u", 11, digest{1}), false).nodes, "n", "a newer state is a drift")
	require.EqualValues(t, 1, l.totals().drifts)
	require.Equal(t, opUpdate, l.plan("n").operation)

	// After the operator deletes a node config, the watch reports an earlier update before it reports the deletion.
	l = oneNode(t)
	c = l.plan("n")
	l.wrote(c, state("n", "u", 10, c.digest))
	b := newBatch()
	b.nodes["n"] = labelled("n", "2")
	require.Contains(t, l.apply(b).nodes, "n")
	c = l.plan("n")
	require.Equal(t, opDelete, c.operation)
	l.wrote(c, nil)
	require.Empty(t, watched(l, state("n", "u", 12, c.digest), false).nodes)
	require.Empty(t, watched(l, state("n", "u", 13, c.digest), true).nodes)
	require.Empty(t, l.deleted)
	require.Contains(t, watched(l, state("n", "v", 14, c.digest), false).nodes, "n", "a successor is another object")
}

// TestListing checks that a listing reveals changes that the watch missed, but does not undo newer writes.
func TestListing(t *testing.T) {
	l := oneNode(t)
	c := l.plan("n")
	l.wrote(c, state("n", "u", 10, c.digest))
	require.Empty(t, listed(l, 12, state("n", "u", 10, c.digest)).nodes)
	require.Contains(t, listed(l, 12).nodes, "n", "it is gone")
	require.Equal(t, opCreate, l.plan("n").operation)

	// The node config is written while the listing is being read.
	b := newBatch()
	b.listing = &listing{resourceVersion: "14", newestKnown: ""}
	l.wrote(c, state("n", "v", 15, c.digest))
	require.Empty(t, l.apply(b).nodes)
	require.Equal(t, opNone, l.plan("n").operation)

	// etcd was restored from a backup, so the resource versions are lower than before.
	require.Contains(t, listed(l, 7, state("n", "u", 5, digest{1})).nodes, "n")
	require.Equal(t, opUpdate, l.plan("n").operation)
	l.wrote(l.plan("n"), state("n", "u", 8, c.digest))
	require.Equal(t, opNone, l.plan("n").operation)
}

// TestAnswerThatDiffers checks that the operator does not write repeatedly if the API server modifies the spec.
func TestAnswerThatDiffers(t *testing.T) {
	l := oneNode(t)
	c := l.plan("n")
	require.Empty(t, l.wrote(c, state("n", "u", 10, digest{1})).nodes)
	require.Equal(t, opNone, l.plan("n").operation)
	require.Empty(t, watched(l, state("n", "u", 10, digest{1}), false).nodes)
	drifted := state("n", "u", 11, digest{2})
	require.Contains(t, watched(l, drifted, false).nodes, "n")
	// Here the watch event arrives before the response.
	c = l.plan("n")
	require.Contains(t, watched(l, state("n", "u", 12, digest{1}), false).nodes, "n")
	require.Empty(t, l.wrote(c, state("n", "u", 12, digest{1})).nodes)
}

// TestTerminating checks that a node config with a finalizer is recreated once it is gone, and that a terminating
// cluster config manages no nodes.
func TestTerminating(t *testing.T) {
	l := oneNode(t)
	c := l.plan("n")
	l.wrote(c, state("n", "u", 10, c.digest))
	now := metav1.Now()
	ending := state("n", "u", 11, c.digest)
	ending.DeletionTimestamp = &now
	require.Empty(t, watched(l, ending, false).nodes)
	require.Equal(t, 1, l.totals().pending, "it is not as desired")
	require.Contains(t, watched(l, ending, true).nodes, "n")
	require.Equal(t, opCreate, l.plan("n").operation)
	l.wrote(l.plan("n"), state("n", "v", 12, c.digest))

	// The node is selected again while a finalizer delays the deletion of its node config. The watch reports that
	// either before or after the API server responds.
	for i, watchFirst := range []bool{true, false} {
		uid := l.plan("n").actual.UID
		b := newBatch()
		b.nodes["n"] = labelled("n", "2")
		require.Contains(t, l.apply(b).nodes, "n")
		c = l.plan("n")
		require.Equal(t, opDelete, c.operation)
		ending := state("n", string(uid), 13+10*i, digest{1})
		ending.DeletionTimestamp = &now
		if watchFirst {
			watched(l, ending, false)
			l.wrote(c, nil)
		} else {
			l.wrote(c, nil)
			watched(l, ending, false)
		}
		b = newBatch()
		b.nodes["n"] = labelled("n", "1")
		require.Empty(t, l.apply(b).nodes, "watch first: %t", watchFirst)
		require.Contains(t, watched(l, ending, true).nodes, "n")
		c = l.plan("n")
		require.Equal(t, opCreate, c.operation)
		l.wrote(c, state("n", "w"+strconv.Itoa(i), 14+10*i, c.digest))
	}

	config := clusterConfigEvent("a", 0, map[string]v2alpha1.LabelValue{"a": "1"}, 1)
	config.object.DeletionTimestamp = &now
	b := newBatch()
	b.clusterConfigs["a"] = config
	require.Contains(t, l.apply(b).nodes, "n")
	require.Equal(t, opDelete, l.plan("n").operation)
	require.Nil(t, l.summary("a"))
}

// TestRefused checks that a refused node config does not block the others, and that the status names it.
func TestRefused(t *testing.T) {
	l := oneNode(t)
	b := newBatch()
	b.nodes["m"] = labelled("m", "1")
	l.apply(b)
	refuse := func() { l.failed(l.plan("n"), errors.New("metadata.name: too long")) }
	w := l.workOf(refuse)
	require.Contains(t, w.configs, "a")
	require.Empty(t, w.nodes, "the retry waits for the back-off")
	require.Contains(t, l.workOf(func() { l.reread("n", nil) }).nodes, "n", "a new state needs no back-off")
	refuse()
	require.False(t, l.summary("a").isFinal())
	c := l.plan("m")
	l.wrote(c, state("m", "u", 10, c.digest))
	v := l.summary("a")
	require.True(t, v.isFinal())
	ready := v.status().Conditions[0]
	require.Equal(t, reasonWriteFailed, ready.Reason)
	require.Equal(t, "1 of 2 node configs cannot be written, trying again; n: metadata.name: too long", ready.Message)
	require.EqualValues(t, 1, v.status().ConfiguredNodes)
	c = l.plan("n")
	l.wrote(c, state("n", "v", 11, c.digest))
	require.Equal(t, reasonConfigured, l.summary("a").status().Conditions[0].Reason)
	require.Zero(t, l.totals().pending)
}

// TestInvalidSpec checks specs that the current schema refuses but that an older schema may have accepted.
func TestInvalidSpec(t *testing.T) {
	l := newTestTracker(t)
	b := newBatch()
	bad := clusterConfigEvent("a", 0, map[string]v2alpha1.LabelValue{"a": "1"}, 5000)
	odd := clusterConfigEvent("odd", 0, map[string]v2alpha1.LabelValue{"a": "2"}, 1)
	odd.object.Spec.Spec = json.RawMessage(`{"pools":"all"}`)
	b.clusterConfigs["a"], b.clusterConfigs["odd"] = bad, odd
	b.clusterConfigs["b"] = clusterConfigEvent("b", 1, nil, 1)
	b.nodes["n"] = labelled("n", "1")
	l.apply(b)
	require.Equal(t, "b", l.plan("n").clusterConfig)
	ready := l.summary("a").status().Conditions[0]
	require.Equal(t, reasonInvalid, ready.Reason)
	require.Contains(t, ready.Message, "spec.spec.deviceManagerConfigs.dummy.count: Invalid value: 5000: must be 0 to 1024")
	require.Contains(t, l.summary("odd").status().Conditions[0].Message, "spec.spec")
	totals := l.totals()
	require.Equal(t, []int{1, 0, 2}, []int{totals.active, totals.conflicts, totals.invalid})
}

// TestVerbatim checks that fields unknown to this version are copied too.
func TestVerbatim(t *testing.T) {
	l := newTestTracker(t)
	b := newBatch()
	config := clusterConfigEvent("a", 0, nil, 1)
	config.object.Spec.Spec = json.RawMessage(`{"future": {"big": 12345678901234567890, "half": 0.5}, "driverName": "x"}`)
	b.clusterConfigs["a"] = config
	b.nodes["n"] = labelled("n", "1")
	l.apply(b)
	require.JSONEq(t, string(config.object.Spec.Spec), string(l.plan("n").spec))
	same, err := nodeconfigs.DigestOf(json.RawMessage(`{"driverName":"x","future":{"half":0.5,"big":12345678901234567890}}`))
	require.NoError(t, err)
	require.Equal(t, same, l.plan("n").digest, "the order of fields does not matter")
	other, err := nodeconfigs.DigestOf(json.RawMessage(`{"driverName":"x","future":{"half":0.5,"big":12345678901234567891}}`))
	require.NoError(t, err)
	require.NotEqual(t, other, same)
}

// TestConditions checks that an unchanged status keeps its transition times and other controllers' conditions.
func TestConditions(t *testing.T) {
	l := oneNode(t)
	c := l.plan("n")
	l.wrote(c, state("n", "u", 10, c.digest))
	first := l.summary("a").status()
	hour := metav1.NewTime(time.Now().Add(-time.Hour))
	for i := range first.Conditions {
		first.Conditions[i].LastTransitionTime = hour
	}
	first.Conditions = append(first.Conditions, metav1.Condition{Type: "Theirs", Status: metav1.ConditionTrue})
	written := *l.summary("a").object
	written.Status = first
	written.ResourceVersion = "2"
	l.wroteStatus(&written)
	require.Equal(t, first, l.summary("a").status())
	require.Equal(t, 5, len(shorten(strings.Repeat("ä", 10), 5)))
}

// syncedAB returns a tracker in which the older config a manages n1, and config b manages n2 and n3.
func syncedAB(t *testing.T) testTracker {
	t.Helper()
	l := newTestTracker(t)
	b := newBatch()
	b.clusterConfigs["a"] = clusterConfigEvent("a", 0, map[string]v2alpha1.LabelValue{"a": "1"}, 1)
	b.clusterConfigs["b"] = clusterConfigEvent("b", 1, map[string]v2alpha1.LabelValue{"b": "1"}, 2)
	b.nodes["n1"], b.nodes["n2"], b.nodes["n3"] = withLabels("n1", "a"), withLabels("n2", "b"), withLabels("n3", "b")
	version := 10
	for node := range l.apply(b).nodes {
		serve(l, l.plan(node), version)
		version++
	}
	require.Zero(t, l.totals().pending)
	return l
}

// withLabels returns a node that has the given labels, each with the value 1.
func withLabels(name string, keys ...string) event[*metav1.PartialObjectMetadata] {
	labels := map[string]string{}
	for _, key := range keys {
		labels[key] = "1"
	}
	return event[*metav1.PartialObjectMetadata]{object: &metav1.PartialObjectMetadata{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: labels}}}
}

func relabelled(l testTracker, name string, keys ...string) work {
	b := newBatch()
	b.nodes[name] = withLabels(name, keys...)
	return l.apply(b)
}

// TestFrozen checks that a conflict on one node does not delete the node configs of the others, even after a restart.
func TestFrozen(t *testing.T) {
	l := syncedAB(t)
	w := relabelled(l, "n2", "a", "b")
	require.Equal(t, map[string]struct{}{"n2": {}}, w.nodes)
	require.Equal(t, opNone, l.plan("n3").operation)
	require.Equal(t, 1, l.totals().frozen)
	require.Equal(t, 1, l.totals().pending)
	v := l.summary("b")
	require.Equal(t, []string{"n3"}, v.frozenSample)
	require.EqualValues(t, 1, v.status().FrozenNodes)
	require.Zero(t, v.status().ConfiguredNodes)
	require.True(t, v.isFinal())
	serve(l, l.plan("n2"), 20)
	require.Empty(t, keysSince(l.tables.db.ReadTxn(), l.tables.nodeConfigs, 0, pendingNode),
		"a new leader does not write a frozen node config")

	// Simulate a restart.
	b := newBatch()
	for name, g := range l.configs {
		b.clusterConfigs[name] = event[*clusterConfig]{object: g.object}
	}
	for name, actual := range l.actual {
		b.nodeConfigs[name] = event[*nodeConfig]{object: actual}
	}
	b.nodes["n1"], b.nodes["n2"], b.nodes["n3"] = withLabels("n1", "a"), withLabels("n2", "a", "b"), withLabels("n3", "b")
	fresh := newTestTracker(t)
	require.Empty(t, fresh.apply(b).nodes)
	require.Equal(t, v.status().Conditions[0].Message, fresh.summary("b").status().Conditions[0].Message)

	// A write that was in flight when the conflict began does not mark the node config as failed.
	c := change{operation: opUpdate, node: "n3", clusterConfig: "b"}
	l.failed(c, errors.New("refused"))
	require.Equal(t, 1, l.totals().frozen)

	require.Contains(t, relabelled(l, "n3").nodes, "n3", "the config no longer selects the node")
	require.Equal(t, opDelete, l.plan("n3").operation)
	require.Zero(t, l.totals().frozen)
	relabelled(l, "n3", "b")
	require.Equal(t, 1, l.totals().frozen)
	require.Empty(t, relabelled(l, "n2", "a").nodes, "resolving the conflict needs no write")
	require.Zero(t, l.totals().frozen)
	require.EqualValues(t, 1, l.summary("b").status().ConfiguredNodes)
}

// TestFrozenEnds checks that a frozen node config is deleted with its node or its cluster config, or when the selector
// stops matching.
func TestFrozenEnds(t *testing.T) {
	for what, end := range map[string]func(*batch){
		"node":           func(b *batch) { b.nodes["n3"] = event[*metav1.PartialObjectMetadata]{gone: true} },
		"cluster config": func(b *batch) { b.clusterConfigs["b"] = event[*clusterConfig]{gone: true} },
		"selector": func(b *batch) {
			b.clusterConfigs["b"] = clusterConfigEvent("b", 1, map[string]v2alpha1.LabelValue{"b": "1", "a": "1"}, 2)
			b.clusterConfigs["b"].object.Generation = 2
		},
	} {
		l := syncedAB(t)
		relabelled(l, "n2", "a", "b")
		require.Equal(t, opNone, l.plan("n3").operation)
		b := newBatch()
		end(b)
		require.Contains(t, l.apply(b).nodes, "n3", what)
		require.Equal(t, opDelete, l.plan("n3").operation, what)
		require.Zero(t, l.totals().frozen, what)
	}
}

// TestInvalidKeepsWhatItSelected checks that an invalid cluster config keeps the nodes that its last valid selector
// matches. After a restart, that selector comes from the status. If the status has none, the config keeps all nodes.
func TestInvalidKeepsWhatItSelected(t *testing.T) {
	l := syncedAB(t)
	status := l.summary("b").status()
	require.Equal(t, "b=1", *status.LastValidSelector)
	bad := clusterConfigEvent("b", 1, nil, 2)
	bad.object.Generation = 2
	bad.object.Status = status
	bad.object.Spec.NodeSelector.MatchExpressions = []v2alpha1.LabelSelectorRequirement{{Key: "b", Operator: "?"}}
	b := newBatch()
	b.clusterConfigs["b"] = bad
	require.Empty(t, l.apply(b).nodes)
	require.Equal(t, 2, l.totals().frozen)
	require.Equal(t, "b=1", *l.summary("b").status().LastValidSelector)

	for what, restart := range map[string]bool{"running": false, "restarted": true} {
		if restart {
			b = newBatch()
			b.clusterConfigs["b"] = bad
			for name, actual := range l.actual {
				b.nodeConfigs[name] = event[*nodeConfig]{object: actual}
			}
			b.nodes["n2"], b.nodes["n3"] = withLabels("n2", "b"), withLabels("n3", "b")
			l = newTestTracker(t)
			l.apply(b)
		}
		require.Contains(t, relabelled(l, "n3").nodes, "n3", what)
		require.Equal(t, opDelete, l.plan("n3").operation, what)
		require.Equal(t, opNone, l.plan("n2").operation, what)
		relabelled(l, "n3", "b")
		require.Equal(t, opNone, l.plan("n3").operation, what)
	}

	unknown := clusterConfigEvent("b", 1, nil, 2)
	unknown.object.UID = "other"
	unknown.object.Generation = 3
	unknown.object.Spec.NodeSelector = bad.object.Spec.NodeSelector
	b = newBatch()
	b.clusterConfigs["b"] = unknown
	l.apply(b)
	require.Nil(t, l.summary("b").status().LastValidSelector)
	require.Empty(t, relabelled(l, "n3").nodes)
	require.Equal(t, opNone, l.plan("n3").operation)
}

// TestClusterConfigCRDRecreated checks that a node config older than the cluster config CRD is kept until its cluster
// config returns. After that, deleting the cluster config deletes it.
func TestClusterConfigCRDRecreated(t *testing.T) {
	created := time.Unix(1000, 0)
	old, newer := state("old", "u", 10, digest{1}), state("young", "v", 11, digest{1})
	old.CreationTimestamp, newer.CreationTimestamp = metav1.NewTime(created.Add(-time.Hour)),
		metav1.NewTime(created.Add(time.Second))
	l := newTestTracker(t)
	l.definitions.clusterConfigs.created = created
	b := newBatch()
	b.nodes["old"], b.nodes["young"] = labelled("old", "1"), labelled("young", "1")
	b.nodeConfigs["old"], b.nodeConfigs["young"] = event[*nodeConfig]{object: old}, event[*nodeConfig]{object: newer}
	require.Equal(t, map[string]struct{}{"young": {}}, l.apply(b).nodes)
	require.Equal(t, opDelete, l.plan("young").operation)
	require.Equal(t, opNone, l.plan("old").operation)
	require.Equal(t, 1, l.totals().frozen)

	b = newBatch()
	b.clusterConfigs["a"] = clusterConfigEvent("a", 0, map[string]v2alpha1.LabelValue{"a": "1"}, 1)
	require.Contains(t, l.apply(b).nodes, "old", "the cluster config has returned, so the spec is updated")
	serve(l, l.plan("old"), 20)
	b = newBatch()
	b.clusterConfigs["a"] = event[*clusterConfig]{gone: true}
	require.Contains(t, l.apply(b).nodes, "old")
	require.Equal(t, opDelete, l.plan("old").operation)
}

// TestCiliumNodeCRDRecreated checks that a node config older than the CiliumNode CRD is kept until its CiliumNode
// returns. After that, deleting the CiliumNode deletes it.
func TestCiliumNodeCRDRecreated(t *testing.T) {
	created := time.Unix(1000, 0)
	old, newer := state("old", "u", 10, digest{1}), state("young", "v", 11, digest{1})
	old.CreationTimestamp, newer.CreationTimestamp = metav1.NewTime(created.Add(-time.Hour)),
		metav1.NewTime(created.Add(time.Second))
	l := newTestTracker(t)
	l.definitions.nodes.created = created
	b := newBatch()
	b.clusterConfigs["a"] = clusterConfigEvent("a", 0, nil, 1)
	b.nodeConfigs["old"], b.nodeConfigs["young"] = event[*nodeConfig]{object: old}, event[*nodeConfig]{object: newer}
	require.Equal(t, map[string]struct{}{"young": {}}, l.apply(b).nodes)
	require.Equal(t, opDelete, l.plan("young").operation)
	require.Equal(t, 1, l.totals().frozen)
	ready := l.summary("a").status().Conditions[0]
	require.Contains(t, ready.Message, "Frozen node configs: 1 (old). Their CiliumNodes are missing")

	require.Contains(t, relabelled(l, "old").nodes, "old", "the CiliumNode has returned, so the spec is updated")
	serve(l, l.plan("old"), 20)
	b = newBatch()
	b.nodes["old"] = event[*metav1.PartialObjectMetadata]{gone: true}
	require.Contains(t, l.apply(b).nodes, "old")
	require.Equal(t, opDelete, l.plan("old").operation)
}

// TestChurnLeavesNothingBehind checks that the tracker forgets deleted nodes and cluster configs once their node
// configs are gone. Autoscalers never reuse a name, so anything that is remembered by name would grow without bound.
func TestChurnLeavesNothingBehind(t *testing.T) {
	l := newTestTracker(t)
	for i := range 3 {
		name := "autoscaled-" + strconv.Itoa(i)
		unselected := "unselected-" + strconv.Itoa(i)
		b := newBatch()
		b.clusterConfigs[name] = clusterConfigEvent(name, 0, map[string]v2alpha1.LabelValue{"a": "1"}, 1)
		b.nodes[name], b.nodes[unselected] = labelled(name, "1"), labelled(unselected, "2")
		l.apply(b)
		serve(l, l.plan(name), 10+i)

		b = newBatch()
		b.clusterConfigs[name] = event[*clusterConfig]{gone: true}
		b.nodes[name] = event[*metav1.PartialObjectMetadata]{gone: true}
		b.nodes[unselected] = event[*metav1.PartialObjectMetadata]{gone: true}
		l.apply(b)
		c := l.plan(name)
		require.Equal(t, opDelete, c.operation)
		l.wrote(c, nil)
	}
	require.Empty(t, l.nodeDeleted)
	require.Empty(t, l.configDeleted)
}

// TestDeletionDuringCreate checks that a node config is deleted if its node or its cluster config is deleted while the
// create request is in flight, even if its timestamp, which has a resolution of one second, equals that of the CRDs.
func TestDeletionDuringCreate(t *testing.T) {
	for what, remove := range map[string]func(*batch){
		"node":           func(b *batch) { b.nodes["n"] = event[*metav1.PartialObjectMetadata]{gone: true} },
		"cluster config": func(b *batch) { b.clusterConfigs["a"] = event[*clusterConfig]{gone: true} },
	} {
		l := oneNode(t)
		c := l.plan("n")
		b := newBatch()
		remove(b)
		l.apply(b)
		l.wrote(c, state("n", "u", 10, c.digest))
		require.Equal(t, opDelete, l.plan("n").operation, what)
	}
}
