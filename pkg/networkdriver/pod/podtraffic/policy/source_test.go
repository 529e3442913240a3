// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policy

import (
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy/policytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func watchWith(t *testing.T, policies ...any) *namespaceWatch {
	w := &namespaceWatch{}
	w.policies.parse = netpolicy.Parse
	w.policies.changed = func() {}
	require.NoError(t, w.policies.Replace(policies, "10"))
	return w
}

func selectOn(w *namespaceWatch, network, app string) selection {
	row := &tables.DRAAllocation{Config: types.DeviceConfig{Network: network}}
	return w.selectFor(row, netpolicy.Pod{Labels: map[string]string{"app": app}})
}

func TestPoliciesIsolateOnlySelectedPods(t *testing.T) {
	const isolateDB = "podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress]"
	w := watchWith(t, policytest.Object(t, "red", "db", "storage", isolateDB))
	var cache compiledRules
	for name, test := range map[string]struct {
		network, app string
		want         bool
	}{
		"selected":        {"storage", "db", true},
		"another pod":     {"storage", "web", false},
		"another network": {"lan", "db", false},
	} {
		rules := cache.of(selectOn(w, test.network, test.app))
		require.NoError(t, rules.refusal, name)
		require.Equal(t, test.want, rules.Rules[netpolicy.Ingress].Isolated, name)
		require.False(t, rules.Rules[netpolicy.Egress].Isolated, name)
	}
}

func TestPodsShareRulesUntilPolicyChanges(t *testing.T) {
	w := watchWith(t, policytest.Object(t, "red", "all", "storage", "policyTypes: [Ingress]"))
	var cache compiledRules
	before := cache.of(selectOn(w, "storage", "db"))
	require.Same(t, before, cache.of(selectOn(w, "storage", "web")))

	require.NoError(t, w.policies.Update(policytest.Object(t, "red", "all", "storage", "policyTypes: [Egress]")))
	require.True(t, cache.of(selectOn(w, "storage", "db")).Rules[netpolicy.Egress].Isolated)
	require.False(t, before.Rules[netpolicy.Egress].Isolated)
}

func TestStoreReflectsList(t *testing.T) {
	policyAt := func(version string) *unstructured.Unstructured {
		policy := policytest.Object(t, "red", "all", "storage", "")
		policy.SetResourceVersion(version)
		return policy
	}
	w := watchWith(t, policyAt("5")) // The store has version 10.
	for name, test := range map[string]struct {
		storeBefore, list, policy string
		want                      bool
	}{
		"the same policies":             {"10", "20", "5", true},
		"an edit has not arrived":       {"10", "20", "15", false},
		"the watch has passed the list": {"4", "4", "3", true},
		"etcd was restored":             {"10", "4", "3", false},
	} {
		list := &unstructured.UnstructuredList{Items: []unstructured.Unstructured{*policyAt(test.policy)}}
		list.SetResourceVersion(test.list)
		require.Equal(t, test.want, w.policies.reflects(list, test.storeBefore), name)
	}
}

func TestCRDMustBeServedAndEstablished(t *testing.T) {
	crd := func(version string, served bool, established string) *unstructured.Unstructured {
		return &unstructured.Unstructured{Object: map[string]any{
			"spec":   map[string]any{"versions": []any{map[string]any{"name": version, "served": served}}},
			"status": map[string]any{"conditions": []any{map[string]any{"type": "Established", "status": established}}},
		}}
	}
	require.Equal(t, crdServed, stateOf(crd(netpolicy.Resource.Version, true, "True")))
	require.Equal(t, crdAbsent, stateOf(crd(netpolicy.Resource.Version, false, "True")))
	require.Equal(t, crdAbsent, stateOf(crd(netpolicy.Resource.Version, true, "False")))
	require.Equal(t, crdAbsent, stateOf(crd("v9", true, "True")))
	require.Equal(t, crdAbsent, stateOf(nil))
}
