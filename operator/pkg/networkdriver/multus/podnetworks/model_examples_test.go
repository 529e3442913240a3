// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

var (
	greenA, greenB = client.ObjectKey{Namespace: "green", Name: "a"}, client.ObjectKey{Namespace: "green", Name: "b"}
	amberA         = client.ObjectKey{Namespace: "amber", Name: "a"}
	lan            = nadSpec{parent: "eth1", cidr: "10.1.0.0/24"}
)

// runExamples runs fixed sequences, which do not change with the model as seeds do. Each rest checks all invariants.
func (m *model) runExamples(t *testing.T) {
	for _, example := range []struct {
		name string
		run  func()
	}{
		{"copy of a converted NAD", m.copyConvertedNAD}, {"recreated NAD", m.recreateSharingNAD},
		{"copy with a policy", m.copyNADWithPolicy}, {"rejected template", m.editRejectedNAD},
		{"range of a running pod", m.reuseRangeOfPod}, {"full parent", m.fillParent},
		{"edit for virtual machines", m.editNADOfMachines}, {"commands", m.runCommands},
		{"NAD with the name of a network", m.nameNADAfterNetwork},
	} {
		t.Run(example.name, func(t *testing.T) {
			m.start(t, 0)
			example.run()
		})
	}
}

func (m *model) copyConvertedNAD() {
	networks, templates := m.convertNADs(map[client.ObjectKey]nadSpec{greenA: lan}, true)
	m.applyNetwork(networks[0])
	m.applyTemplate(templates[0], lan)
	m.putNAD(greenA, lan)
	for _, other := range []client.ObjectKey{{Namespace: "default", Name: "a"}, amberA} {
		m.putNAD(other, lan)
		require.Equal(m.t, "NotConverted", m.rest().verdicts[other].reason)
		m.deleteNAD(other)
	}
	m.putNAD(greenB, lan)
	n := m.rest().networkOf(greenB)
	require.Equal(m.t, networks[0].Name, n.Name)
	require.Equal(m.t, networks[0].Spec.NamespaceSelector, n.Spec.NamespaceSelector)
}

// holdAddress starts a pod with an ordinary claim on the network of a NAD.
func (m *model) holdAddress(nad client.ObjectKey) *network {
	n := m.rest().networkOf(nad)
	m.pods = append(m.pods, &runningPod{
		node: nodeNames[0], claim: m.scheduleClaim(m.t, nad.Namespace, nodeNames[0], lan.parent),
		address: m.createAddress(m.t, n, netip.MustParseAddr("10.1.0.1"), nodeNames[0]),
	})
	return n
}

func (m *model) recreateSharingNAD() {
	m.putNAD(greenA, lan)
	m.rest()
	m.putNAD(greenB, lan)
	first := m.holdAddress(greenB)
	for _, spec := range []nadSpec{lan, {parent: "eth1", cidr: "10.1.0.0/23"}} {
		m.deleteNAD(greenA)
		m.deleteNAD(greenB)
		m.rest()
		m.putNAD(greenB, spec)
		s := m.rest()
		require.Equal(m.t, "Converted", s.verdicts[greenB].reason)
		require.Equal(m.t, first.UID, s.networkOf(greenB).UID)
	}
	m.deleteNAD(greenB)
	require.Len(m.t, m.rest().networks, 1)
	m.stopPods(func(*runningPod) bool { return true })
	m.until(func() error {
		if s := m.read(m.mirror); len(m.checkStatus(s)) > 0 || len(s.networks) > 0 {
			return errors.New("the network outlives its last address")
		}
		return nil
	})
}

func (m *model) copyNADWithPolicy() {
	spec := lan
	spec.policy = v2alpha1.PolicyStrict
	m.putNAD(greenA, spec)
	m.rest()
	m.putNAD(amberA, spec)
	s := m.rest()
	require.Same(m.t, s.networkOf(greenA), s.networkOf(amberA))
	require.Equal(m.t, &v2alpha1.PolicyEnforcement{Mode: v2alpha1.PolicyStrict, Attachments: []string{"amber/a", "green/a"}},
		s.networkOf(amberA).Spec.Policy)
}

func (m *model) editRejectedNAD() {
	m.putNAD(greenA, lan)
	before := m.rest()
	m.Apply(m.t, []byte(`
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: freeze}
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [resource.k8s.io], apiVersions: [v1], operations: [CREATE], resources: [resourceclaimtemplates]}
  validations: [{expression: "request.namespace != 'green'", message: no changes today, reason: Forbidden}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: freeze}
spec: {policyName: freeze, validationActions: [Deny]}
`))
	binding := &admissionv1.ValidatingAdmissionPolicyBinding{ObjectMeta: metav1.ObjectMeta{Name: "freeze"}}
	defer m.delete(binding)
	m.until(func() error {
		probe := &resourceapi.ResourceClaimTemplate{ObjectMeta: metav1.ObjectMeta{Namespace: "green", Name: "probe"}}
		if err := m.Create(m.t.Context(), probe, client.DryRunAll); err == nil || !strings.Contains(err.Error(), "today") {
			return errors.Join(err, errors.New("the admission policy has no effect"))
		}
		return nil
	})
	m.putNAD(greenA, nadSpec{parent: "eth1", cidr: "10.2.0.0/24"})
	s := m.rest()
	require.Contains(m.t, s.verdicts[greenA].message, "no changes today")
	require.Equal(m.t, before.result(), s.result())
	m.delete(binding)
	m.awaitVerdict(greenA, "Converted")
}

func (m *model) awaitVerdict(nad client.ObjectKey, reason string) {
	m.until(func() error {
		if s := m.read(m.mirror); len(m.checkStatus(s)) > 0 || s.verdicts[nad].reason != reason {
			return errors.New("the NAD does not say " + reason + ":\n" + s.String())
		}
		return nil
	})
}

func (m *model) reuseRangeOfPod() {
	m.putNAD(greenA, lan)
	m.holdAddress(greenA)
	m.putNAD(greenA, nadSpec{parent: "eth1", cidr: "10.2.0.0/24"})
	m.rest()
	m.putNAD(amberA, lan)
	require.True(m.t, saysConflicting(m.rest().networkOf(amberA)))
	m.awaitVerdict(amberA, "Converted")
	m.stopPods(func(*runningPod) bool { return true })
	require.False(m.t, saysConflicting(m.rest().networkOf(amberA)))
}

func (m *model) fillParent() {
	m.putNAD(greenA, lan)
	m.holdAddress(greenA)
	isAllocated := func(node string) bool {
		p := &runningPod{node: node}
		m.pods = append(m.pods, p)
		return m.bypassScheduler(p, greenA)
	}
	require.True(m.t, isAllocated(nodeNames[0]))
	require.False(m.t, isAllocated(nodeNames[0]), "the ordinary claim has the other link")
	require.True(m.t, isAllocated(nodeNames[1]))
	m.setTaint(nodeNames[1], true)
	require.False(m.t, isAllocated(nodeNames[1]))
}

func (m *model) editNADOfMachines() {
	networks, templates := m.convertNADs(map[client.ObjectKey]nadSpec{greenA: lan}, true)
	addOwnSettings(networks[0])
	m.applyNetwork(networks[0])
	m.applyTemplate(templates[0], lan)
	for _, owner := range []string{"", v2alpha1.AddressOwnerPod} {
		m.putNAD(greenA, nadSpec{parent: "eth1", cidr: "10.1.0.0/23", owner: owner})
		s := m.rest()
		require.Equal(m.t, "Converted", s.verdicts[greenA].reason)
		require.Equal(m.t, owner == "", s.networkOf(greenA).Spec.AddressOwner == v2alpha1.AddressOwnerVirtualMachine)
	}
}

func (m *model) runCommands() {
	run := func(verb string, flags ...string) (err error) {
		m.step(m.observe(), func() author { err = m.command(verb, "lan", flags...); return author{network: "lan"} })
		return err
	}
	for _, namesParent := range []bool{false, true} {
		m.writeSharedNode(namesParent)
		require.NoError(m.t, run("create", "--macvlan=eth0", "--subnet=10.30.0.0/24", "--wait=false"))
		require.NoError(m.t, run("set", "--namespaces=green"))
		require.NoError(m.t, run("delete"))
	}
}

func (m *model) nameNADAfterNetwork() {
	m.setPolicies(true)
	m.writeGuarded()
	p := m.startMember("green", m.rest().networks[guarded])
	key := client.ObjectKey{Namespace: "green", Name: guarded}
	require.False(m.t, m.observe().filters[p].Isolated, "the control")
	m.createPolicy(key, policySpec{networks: guarded})
	now := m.step(m.observe(), func() author { m.putNAD(key, lan); return author{} })
	require.Equal(m.t, "NotConverted", now.verdicts[key].reason)
	require.True(m.t, now.filters[p].Isolated)

	m.t.Log("A NAD that was in effect first stays, and takes nothing either.")
	m.deleteNetwork(guarded)
	m.awaitVerdict(key, "Converted")
	m.writeGuarded()
	now = m.observe()
	require.Equal(m.t, "Converted", now.verdicts[key].reason)
	require.True(m.t, now.filters[p].Isolated)
}
