// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policies

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy/policytest"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// addNetwork adds the network of a definition. It enforces policy if it lists definitions.
func (f *fixture) addNetwork(name, definition string, listed ...string) {
	n := &v2alpha1.CiliumNetworkDriverNetwork{}
	n.Name = name
	n.Annotations = map[string]string{multus.DefinitionsAnnotation: definition}
	n.Spec.NamespaceSelector = &v2alpha1.LabelSelector{}
	if len(listed) > 0 {
		n.Spec.Policy = &v2alpha1.PolicyEnforcement{Attachments: listed}
	}
	f.create(n)
}

func TestAgentsGetOnlyTheAttachmentsThatMatter(t *testing.T) {
	f := newFixture(t)
	f.addNetwork("red", "", "x/unnamed", "y/blue", "y/named", "y/red")
	require.Equal(t, []string{"y: red lists y/blue"}, f.pass(), "the name of a network, before any policy has it")
	f.create(policytest.Object(t, "x", "p", "y/named", ""), policytest.Object(t, "y", "p", "blue", ""))
	require.ElementsMatch(t, []string{"y: red lists y/blue", "x: red lists y/named"}, f.pass())
	require.Regexp(t, "^Warning PolicyAmbiguous The name blue means NetworkAttachmentDefinition y/blue.*\n$", f.warnings())
	f.pass()
	require.Empty(t, f.controller.replaced)
}

func TestDefinitionThatDoesNotEnforce(t *testing.T) {
	f := newFixture(t)
	f.addNetwork("x-blue", "x/blue")
	f.pass()
	require.Regexp(t, "x/blue does not enforce policy: ask .* applies to the network blue instead\n$", f.warnings())

	f.network = ""
	f.annotation = "plain"
	f.pod("y", "user", "10.0.0.5")
	f.create(policytest.Object(t, "y", "p", "plain", ""))
	f.pass()
	warnings := f.warnings()
	require.Contains(t, warnings, "y/plain does not enforce policy: give it a network")
	require.Contains(t, warnings, "Pod user is not protected")
}

func TestPeerOnAnotherNetwork(t *testing.T) {
	f := newFixture(t)
	f.addNetwork("red", "")
	f.network = "red"
	remote := f.pod("y", "client-red", "10.0.0.2")
	require.Empty(t, f.pass(), "no policy names both networks")
	f.create(policytest.Object(t, "x", "both", "blue,red", fromClients))
	listed := []string{"x 10.0.0.2", "client-red 10.0.0.2", "client-red 10.0.0.2 on red"}
	require.ElementsMatch(t, listed, f.pass())

	f.network = "blue"
	local := f.pod("y", "other", "10.0.0.2")
	require.ElementsMatch(t, listed[1:], f.pass(), "a pod with the same address must wait, and inherits nothing")
	f.pass()
	f.now = f.now.Add(reuseDelay)
	require.Empty(t, f.pass())
	require.NoError(t, f.api.Delete(t.Context(), local))
	require.ElementsMatch(t, listed, f.pass())

	require.NoError(t, f.api.Delete(t.Context(), remote))
	f.refuseDeletions()
	f.network = "red"
	f.pod("y", "client-heir", "10.0.0.2")
	for range 3 {
		f.now = f.now.Add(reuseDelay)
		require.ElementsMatch(t, listed, f.pass(), "the address keeps its owner on both networks while a set lists it")
	}
}

func TestMigratingVirtualMachineStaysAPeer(t *testing.T) {
	f := newFixture(t)
	f.owners = []metav1.OwnerReference{
		{APIVersion: "kubevirt.io/v1", Kind: "VirtualMachineInstance", Name: "vm", UID: "vm", Controller: new(true)},
	}
	source := f.pod("y", "client-source", "10.0.0.2")
	f.pass()
	f.pod("y", "client-target", "10.0.0.2")
	require.ElementsMatch(t, []string{"x 10.0.0.2", "client-source 10.0.0.2", "client-target 10.0.0.2"}, f.pass())
	require.NoError(t, f.api.Delete(t.Context(), source))
	require.ElementsMatch(t, []string{"x 10.0.0.2", "client-target 10.0.0.2"}, f.pass())
	f.pod("x", "client-forged", "10.0.0.2")
	require.NotContains(t, f.pass(), "x 10.0.0.2", "a pod of another namespace claims the same owner")
}

func TestPeerOnNetworkOfAnotherTenant(t *testing.T) {
	f := newFixture(t)
	red := &v2alpha1.CiliumNetworkDriverNetwork{ObjectMeta: metav1.ObjectMeta{Name: "red"}}
	red.Spec.NamespaceSelector = &v2alpha1.LabelSelector{MatchLabels: map[string]v2alpha1.LabelValue{"team": "red"}}
	f.network = "red"
	f.pod("y", "client-red", "10.0.0.2")
	f.create(red, policytest.Object(t, "x", "both", "blue,red", fromClients))
	require.Empty(t, f.pass(), "the address is neither listed nor held")
	require.Contains(t, f.warnings(), `"red" does not select this namespace`)

	red.Spec.NamespaceSelector.MatchLabels = nil
	require.NoError(t, f.api.Update(t.Context(), red))
	require.Contains(t, f.pass(), "x 10.0.0.2")
}

const liveNetwork = multus.LiveNetworkPrefix + "0123456789abcdef"

func TestLiveDefinitionWithTheNameOfNetwork(t *testing.T) {
	f := newFixture(t)
	f.pod("y", "client-blue", "10.0.0.2")
	before := f.pass()
	require.Contains(t, before, "x 10.0.0.2")
	f.addNetwork(liveNetwork, "x/blue", "x/blue")
	f.network = liveNetwork
	f.pod("y", "client-live", "10.0.0.3")
	require.ElementsMatch(t, append(before, "x: "+liveNetwork+" lists x/blue"), f.pass(), "no peer is lost or added")
	require.Contains(t, f.warnings(), "PolicyAmbiguous The name blue means both")
}

func TestPolicyOutlivesLiveDefinition(t *testing.T) {
	for network, stays := range map[string]bool{liveNetwork: true, "administered": false} {
		f := newFixture(t)
		f.addNetwork(network, "y/shared", "y/shared")
		f.network = network
		pod := f.pod("x", "db", "10.0.0.2")
		f.create(policytest.Object(t, "x", "closed", "y/shared", ""))
		require.Equal(t, []string{"x: " + network + " lists y/shared"}, f.pass())
		require.NoError(t, f.api.Delete(t.Context(),
			&v2alpha1.CiliumNetworkDriverNetwork{ObjectMeta: metav1.ObjectMeta{Name: network}}))
		require.Equal(t, stays, len(f.pass()) == 1, network)
		require.NoError(t, f.api.Delete(t.Context(), pod))
		require.Empty(t, f.pass())
	}
}
