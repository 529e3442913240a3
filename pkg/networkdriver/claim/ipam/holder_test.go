// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

func replicaOf(row *tables.DRAAllocation, hash string) *corev1.Pod {
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
		Namespace: row.ClaimNamespace, Name: row.PodName, UID: row.PodUID,
		Labels: map[string]string{appsv1.DefaultDeploymentUniqueLabelKey: hash},
		OwnerReferences: []metav1.OwnerReference{
			{Kind: "ReplicaSet", Name: "dns-" + hash, UID: kubetypes.UID(hash), Controller: new(true)},
		},
	}}
}

func TestTakenAddressNamesTheWayOut(t *testing.T) {
	for want, change := range map[string]func(holder *corev1.Pod, node *corev1.Node){
		"Deployment dns keeps that pod until this one is ready; to fix it: give the Deployment the strategy Recreate": func(*corev1.Pod, *corev1.Node) {},
		"run one replica":       func(p *corev1.Pod, _ *corev1.Node) { p.OwnerReferences[0].UID = "new" },
		"or delete that pod":    func(p *corev1.Pod, _ *corev1.Node) { p.OwnerReferences = nil },
		"is terminating":        func(p *corev1.Pod, _ *corev1.Node) { p.DeletionTimestamp = new(metav1.Now()) },
		"check the agent there": func(p *corev1.Pod, _ *corev1.Node) { p.Name = "another" },
		"node is not ready":     func(_ *corev1.Pod, n *corev1.Node) { n.Status.Conditions = nil },
		"the operator releases": func(_ *corev1.Pod, n *corev1.Node) { n.Name = "another" },
	} {
		objects := newObjects()
		s := subnet(t, "192.0.2.7/32", "")
		s.Certain = true
		n := newNode(objects, "node1")
		other := newNode(objects, "node2")
		old := rowFor("old", s)
		row := rowFor("new", s)
		_, err := other.Allocate(t.Context(), old, other.save)
		require.NoError(t, err)
		holder := replicaOf(old, "old")
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "node2"}}
		node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
		change(holder, node)
		api := fake.NewClientset(holder, node, replicaOf(row, "new"))
		n.Allocator.cluster = api.CoreV1()
		_, err = n.Allocate(t.Context(), row, n.save)
		assert.ErrorContains(t, err, want)
		assert.ErrorIs(t, err, ErrUnavailable)
		faults := []string{"check the agent there", "node is not ready", "the operator releases"}
		assert.Equal(t, !slices.Contains(faults, want), problem.IsRefusal(err), want)

		api.ClearActions()
		row.ClaimNamespace = "another"
		_, err = n.Allocate(t.Context(), row, n.save)
		assert.ErrorContains(t, err, "taken by a pod in another namespace; to fix it: request another address")
		assert.Empty(t, api.Actions())
	}
}

func TestAnnotationCannotChooseTheNodesAddress(t *testing.T) {
	for own, isRefused := range map[string]bool{"192.0.2.7": true, "192.0.2.8": false} {
		n := newNode(newObjects(), "node1")
		s := subnet(t, "192.0.2.7/32", "")
		s.Certain = true
		n.nodeAddresses = func() ([]netip.Addr, error) { return []netip.Addr{netip.MustParseAddr(own)}, nil }
		row := rowFor("a", s)
		row.Config.Annotated = &types.Annotated{Addresses: []types.Address{{Addr: s.Prefix.Addr(), Bits: -1}}}
		_, err := n.Allocate(t.Context(), row, n.save)
		assert.Equal(t, isRefused, err != nil, err)
	}
}
