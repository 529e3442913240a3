// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
)

// An address stays with a migrated guest although its former node is gone. Of the nodes, only node3 is alive.
func testGuestAddresses(t *testing.T, c client.Client) {
	create := func(addr, node, instance, isLeft string) *v2alpha1.CiliumNetworkDriverAddress {
		a := addressObject("guests", addr, node, "claim-"+addr)
		a.Labels[kubevirt.InstanceLabel] = instance
		a.Labels[kubevirt.LeftLabel] = isLeft
		require.NoError(t, c.Create(t.Context(), a))
		return a
	}
	awaitAddresses := func(want ...string) {
		require.EventuallyWithT(t, func(collect *assert.CollectT) {
			list := &v2alpha1.CiliumNetworkDriverAddressList{}
			require.NoError(collect, c.List(t.Context(), list, client.MatchingLabels{v2alpha1.LabelNetwork: "guests"}))
			var have []string
			for _, a := range list.Items {
				have = append(have, a.Spec.Address)
			}
			require.Equal(collect, want, have)
		}, time.Minute, 100*time.Millisecond)
	}
	target := create("203.0.113.11", "node3", "running", "")
	create("203.0.113.12", "node1", "running", "true")
	create("203.0.113.13", "node3", "stopped", "true")
	create("203.0.113.14", "node1", "lost", "")
	create("203.0.113.15", "node1", "running", "") // Its node was lost before the agent could leave it to the guest.
	awaitAddresses("203.0.113.11", "203.0.113.12", "203.0.113.15")
	require.NoError(t, c.Delete(t.Context(), target))
	awaitAddresses()
}
