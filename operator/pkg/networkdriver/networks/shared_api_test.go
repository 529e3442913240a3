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
)

// A node that is lost during a migration loses only its own part of the address. Of the nodes, only node3 is alive.
func testSharedAddresses(t *testing.T, c client.Client) {
	want := map[string][]v2alpha1.AddressUser{}
	for addr, nodes := range map[string][2]string{
		"203.0.113.1": {"node1", "node3"}, "203.0.113.2": {"node3", "node1"}, "203.0.113.3": {"node1", "node2"},
	} {
		a := addressObject("machines", addr, nodes[0], "source")
		a.Spec.Pool = "former"
		a.Spec.Vlan = 12
		a.Spec.VirtualMachine = v2alpha1.AddressVirtualMachine{Name: "db", UID: addr, Interface: "pod0"}
		a.Spec.SecondUser = addressObject("machines", addr, nodes[1], "target").Spec.FirstUser()
		require.NoError(t, c.Create(t.Context(), a))
		for _, user := range a.Spec.Users() {
			if user.Node == "node3" {
				want[addr] = append(want[addr], user)
			}
		}
	}
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		list := &v2alpha1.CiliumNetworkDriverAddressList{}
		users := map[string][]v2alpha1.AddressUser{}
		require.NoError(collect, c.List(t.Context(), list))
		for _, a := range list.Items {
			if a.Spec.Network == "machines" {
				users[a.Spec.Address] = a.Spec.Users()
			}
		}
		require.Equal(collect, want, users)
	}, time.Minute, 100*time.Millisecond)
}
