// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/k8s/networks/addresscheck"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

const onlyObject = "storage.192.0.2.7"

func (n *node) takeOnly(t *testing.T, row *tables.DRAAllocation) *tables.DRAAllocation {
	row.Config.Joined.Offer.Subnets = append(row.Config.Joined.Offer.Subnets, subnet(t, "192.0.2.7/32", ""))
	taken, err := n.Allocate(t.Context(), row, n.save)
	require.NoError(t, err)
	return taken
}

func (o *fakeObjects) lose() {
	o.mu.Lock()
	defer o.mu.Unlock()
	clear(o.objects)
}

func (o *fakeObjects) listsOfNode1() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(o.calls), func(call string) bool { return call != "node node1" }))
}

func TestOperatorWakesTheAllocator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := newObjects()
		n := newNode(objects, "node1")
		row := n.takeOnly(t, rowFor("a"))
		_, end := n.start(t)
		defer end()
		ask := func(stored addresscheck.Digest) {
			synctest.Wait()
			n.Allocator.FollowOperator(map[string]string{addresscheck.RequestAnnotation: addresscheck.Request(stored, time.Now())})
			time.Sleep(2 * time.Second)
		}
		right, _ := Duplicates{}.Summarize(n.held())
		ask(right)
		require.Equal(t, 1, objects.listsOfNode1(), "only the status was late")

		objects.lose()
		ask(0)
		require.NoError(t, n.CheckOwnership(t.Context(), row))
		time.Sleep(30 * time.Minute)
		require.Equal(t, 2, objects.listsOfNode1(), "a repair costs one list")

		n.Allocator.Recheck()
		time.Sleep(time.Minute)
		require.Equal(t, 2, objects.listsOfNode1(), "a mere reconnection costs none")
		objects.lose()
		n.Allocator.Recheck()
		synctest.Wait()
		require.NoError(t, n.CheckOwnership(t.Context(), row))
	})
}

// A backup names the address's former user, who has released it since.
func TestObjectOfAFormerUserIsReplaced(t *testing.T) {
	for name, test := range map[string]struct {
		former, present *tables.DRAAllocation
		formerNode      string
	}{
		"same node":                  {rowFor("a"), rowFor("b"), "node1"},
		"same pod":                   {podRow("db", "a"), podRow("db", "b"), "node2"},
		"another pod's reservation":  {podRow("db", "a"), podRow("web", "b"), "node1"},
		"another node's reservation": {podRow("db", "a"), rowFor("b"), "node2"},
	} {
		objects := newObjects()
		newNode(objects, test.formerNode).takeOnly(t, test.former)
		backup := objects.objects[onlyObject]
		objects.lose()
		n := newNode(objects, "node1")
		row := n.takeOnly(t, test.present)
		objects.objects[onlyObject] = backup

		require.NoError(t, newNode(objects, "node2").reconcile(t.Context()), name)
		require.NoError(t, n.reconcile(t.Context()), name)
		require.NoError(t, n.CheckOwnership(t.Context(), row), name)
	}
}

func TestDuplicateIsReportedToBothTenants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := newObjects()
		one, two := newNode(objects, "node1"), newNode(objects, "node2")
		first := one.takeOnly(t, rowFor("a"))
		objects.lose()
		second := two.takeOnly(t, rowFor("secret").With(func(r *tables.DRAAllocation) { r.ClaimNamespace = "secret" }))
		_, end := one.start(t)
		defer end()
		synctest.Wait()

		found, _ := one.Allocator.Duplicates()
		require.Contains(t, found.Describe(first), "192.0.2.7 is also allocated to a pod in another namespace")
		require.NotRegexp(t, "secret|node2", found.Describe(first))
		digest, names := found.Summarize(one.held())
		require.Zero(t, digest, "the operator has nothing to ask for")
		require.Equal(t, []string{onlyObject}, names)

		two.Allocator.FollowOperator(map[string]string{addresscheck.DuplicatesAnnotation: onlyObject})
		found, _ = two.Allocator.Duplicates()
		require.Contains(t, found.Describe(second), "192.0.2.7 is also allocated to another pod")

		two.release(t, second)
		time.Sleep(2 * followUpInterval)
		found, _ = one.Allocator.Duplicates()
		require.Empty(t, found.Describe(first))
		require.NoError(t, one.CheckOwnership(t.Context(), first))
	})
}
