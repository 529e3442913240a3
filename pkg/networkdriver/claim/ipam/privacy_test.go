// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// An error reaches the requester's events, so it must not name the namespace, claim, pod or node of another tenant. The
// administrator finds them in the log.
func TestErrorsDoNotNameOtherTenants(t *testing.T) {
	for name, network := range map[string]string{"same network": "storage", "overlapping network": "secret-network"} {
		t.Run(name, func(t *testing.T) {
			objects := newObjects()
			s := subnet(t, "192.0.2.7/32", "")
			s.Certain = true
			n, other := newNode(objects, "node1"), newNode(objects, "secret-node")
			log := &testenv.LogBuffer{}
			n.log = slog.New(slog.NewTextHandler(log, nil))
			holder := rowFor("secret-claim", s)
			holder.ClaimNamespace = "secret-namespace"
			holder.Config.Network = network
			held, err := other.Allocate(t.Context(), holder, other.save)
			require.NoError(t, err)

			row := rowFor("mine", s)
			row.Config.Joined.Offer.NeedsOverlapCheck = true
			_, err = n.Allocate(t.Context(), row, n.save)
			require.ErrorContains(t, err, "address 192.0.2.7")
			require.NotContains(t, err.Error(), "secret")
			require.Equal(t, 1, log.Count("secret-namespace/pod-secret-claim", "secret-node", network+".192.0.2.7"))

			// A forged claim status record must not reveal the holder either.
			err = n.CheckOwnership(t.Context(), row.With(func(r *tables.DRAAllocation) { r.Config.Joined = held.Config.Joined }))
			require.Error(t, err)
			require.NotContains(t, err.Error(), "secret")
		})
	}
}

// conflictReader adds the operator's Conflicting condition to every network.
type conflictReader struct {
	Reader
	reason, message string
}

func (r conflictReader) ListNetworks(ctx context.Context) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	all, err := r.Reader.ListNetworks(ctx)
	for i := range all {
		all[i].Status.Conditions = []metav1.Condition{
			{Type: v2alpha1.ConditionNetworkConflicting, Status: metav1.ConditionTrue, Reason: r.reason, Message: r.message},
		}
	}
	return all, err
}

// The operator's Conflicting condition can name a pod of any namespace.
func TestResolveDoesNotRepeatOperatorMessage(t *testing.T) {
	reader := conflictReader{newReader(), "Conflicting", "pod secret/secret still has address 192.0.2.7"}
	_, err := newResolver(reader).Resolve(t.Context(), []Query{{"open", "team-a", "fast", ""}})
	require.ErrorContains(t, err, "conflict")
	require.NotContains(t, err.Error(), "secret")
}

// Any agent can write an address, so one that another network has left behind must not close the network.
func TestLeftoverAddressOnlyNeedsTheOverlapCheck(t *testing.T) {
	reader := newReader()
	reader.networks["open"].Subnets = []v2alpha1.NetworkSubnet{{CIDR: "192.0.2.0/24"}}
	found, err := newResolver(conflictReader{reader, "AddressesInUse", ""}).
		Resolve(t.Context(), []Query{{"open", "team-a", "fast", ""}})
	require.NoError(t, err)
	require.True(t, found[0].Offer.NeedsOverlapCheck)
}

func TestResolveNamesNoOtherTenant(t *testing.T) {
	reader := newReader()
	subnets := []v2alpha1.NetworkSubnet{{CIDR: "192.0.2.0/24"}}
	reader.networks["a-secret"] = &v2alpha1.CiliumNetworkDriverNetworkSpec{
		NamespaceSelector: selecting("secret"), Subnets: subnets,
	}
	reader.networks["b"] = &v2alpha1.CiliumNetworkDriverNetworkSpec{NamespaceSelector: selecting("a"), Subnets: subnets}
	reader.networks["c"] = &v2alpha1.CiliumNetworkDriverNetworkSpec{NamespaceSelector: selecting("secret")}
	for q, want := range map[Query]string{
		{Network: "b", Namespace: "team-a"}: "because of a conflict",
		{Network: "b", Namespace: "team-b"}: "may not join it",
		{Network: "c", Namespace: "team-a"}: "may not join it",
	} {
		_, err := newResolver(reader).Resolve(t.Context(), []Query{q})
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "secret")
	}
}
