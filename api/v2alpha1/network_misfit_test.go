// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	celconfig "k8s.io/apiserver/pkg/apis/cel"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// Release 0.11.0 has stored networks with a setting that their kind of device lacks.
func TestStoredMisfitStaysEditable(t *testing.T) {
	s := newServer(t, v2alpha1.NetworkKind)
	network := func(settings string) map[string]any {
		object := decode(t, v2alpha1.NetworkKind, "lan", "{namespaceSelector: {}, "+settings+"}", "spec")
		s.admit(t, object) // It fills in the defaults.
		return object
	}
	update := func(from, to string) error {
		errs, _ := s.rules.Validate(t.Context(), nil, s.structural, network(to), network(from),
			celconfig.RuntimeCELCostBudget)
		return errs.ToAggregate()
	}
	const fitting = "device: {}, deviceClass: {}"
	for _, misfit := range []string{
		fitting + ", vf: {maxTxRate: 100}",
		fitting + ", vlan: 7, vlanPriority: 1",
		fitting + ", partitionKey: 7",
		fitting + ", interface: {rings: {rx: 512}}",
		"device: {}, deviceClass: {clock: Read}",
		"device: {ipvlan: {ifName: eth0, mode: L3}}, deviceClass: {}, vlan: 7",
	} {
		require.NotEmpty(t, s.admit(t, network(misfit)), "a new network with %s", misfit)
		require.Error(t, update(fitting, misfit), "adding %s", misfit)
		require.NoError(t, update(misfit, misfit+", mtu: 1400"), "keeping %s", misfit)
		require.NoError(t, update(misfit, fitting), "removing %s", misfit)
	}
}
