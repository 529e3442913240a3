// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
)

func (f *policyFixture) deletePolicy(name string) {
	require.NoError(f.T, f.api.Resource(netpolicy.Resource).Namespace(f.namespace).
		Delete(f.T.Context(), name, metav1.DeleteOptions{}))
}

func TestPolicyNeedsOnlyItsCRD(t *testing.T) {
	testWithoutCRD(t, func(t *testing.T, f *policyFixture) {
		f.Networks.ByName["blue"].Policy = nil
		require.NoError(t, f.prepare("a"))
		f.api.ClearActions()
		require.NoError(t, errors.Join(f.start("a"), f.prepare("b"), f.start("b")))
		require.Zero(t, f.scanned())
		require.Empty(t, f.api.Actions(), "without the CRD, a pod costs no request")

		f.installCRD()
		f.addPolicyFor("red", "other", "")
		require.Zero(t, f.scanned())
		require.EqualValues(t, 1, f.generation.Load(), "no pod has rules")

		f.addPolicy("closed", "podSelector: {matchLabels: {pod: a}}")
		require.False(t, f.accepts("eth1", 80))
		require.True(t, f.accepts("eth2", 80))
		require.Equal(t, netpolicy.ReasonEnforced, f.scanned().Reason)
		require.Nil(t, f.Row("a").Enforcement(), "the record stays as it is")

		f.enforcer.Close() // The policy goes while the agent is down.
		f.deletePolicy("closed")
		f.enforcer.Start()
		f.RulesChanged("")
		require.Zero(t, f.scanned())
		require.True(t, f.accepts("eth1", 80))
	})
}

func TestPodWithoutPolicyInheritsNoAccess(t *testing.T) {
	policyTest(t, func(t *testing.T, f *policyFixture) {
		f.Networks.ByName["blue"].Policy = nil
		owners := formerOwner()
		require.NoError(t, errors.Join(f.api.Tracker().Create(peerSets, owners, ""), f.prepare("a"), f.start("a")))
		require.False(t, f.accepts("eth1", 80))
		time.Sleep(time.Hour)
		require.False(t, f.accepts("eth1", 80))
		require.Equal(t, netpolicy.ReasonAddressHeld, f.Row("a").Policy.Reason)

		require.NoError(t, f.api.Tracker().Delete(peerSets, "", owners.GetName()))
		time.Sleep(f.enforcer.Traits().MaxRetryDelay)
		require.True(t, f.accepts("eth1", 80))
		require.Zero(t, f.Row("a").Policy)
	})
}

// A lease and the addresses of a restarted agent's pods are unknown until the attach, which cannot ask about them.
func TestUncheckedAddressIsHeldFromTheStart(t *testing.T) {
	policyTest(t, func(t *testing.T, f *policyFixture) {
		f.Networks.ByName["blue"].Policy = nil
		require.NoError(t, f.prepare("a"))
		f.enforcer.Close()
		f.apiDown.Store(true)
		f.enforcer.Start()
		for range 2 { // The watch of the namespace starts after that of the CRD.
			f.scanned()
		}
		require.NoError(t, f.start("a"))
		require.False(t, f.accepts("eth1", 80))

		f.apiDown.Store(false)
		time.Sleep(time.Minute)
		require.True(t, f.accepts("eth1", 80))
	})
}

func TestDeviceWithoutRulesWaitsInPrepare(t *testing.T) {
	policyTest(t, func(t *testing.T, f *policyFixture) {
		f.Networks.ByName["blue"].Policy = nil
		f.AddDevice(&claimtest.FakeDevice{Name: "c", NoLink: true})
		owners := formerOwner()
		require.NoError(t, f.api.Tracker().Create(peerSets, owners, ""))
		require.ErrorContains(t, f.prepare("c"), "policies still list address 192.0.2.1 for a former pod")

		time.AfterFunc(3*time.Second, func() { _ = f.api.Tracker().Delete(peerSets, "", owners.GetName()) })
		require.NoError(t, f.prepare("c"))
	})
}

func TestPacketSocketsOfOrdinaryPod(t *testing.T) {
	for name, c := range map[string]struct {
		mode, isolates  string
		lacks           error
		isFiltered      bool
		reason, message string
	}{
		"default":     {"", "Egress", nil, true, netpolicy.ReasonEnforced, "can still read .* NET_RAW"},
		"open egress": {"", "Ingress", nil, false, netpolicy.ReasonEnforced, "can still read"},
		"old kernel":  {"", "Egress", firewall.ErrNoRawFilter, false, netpolicy.ReasonBypassable, "can send .*CONFIG_"},
		"BestEffort":  {v2alpha1.PolicyBestEffort, "Egress", nil, false, netpolicy.ReasonBypassable, "can bypass"},
	} {
		t.Run(name, func(t *testing.T) {
			policyTest(t, func(t *testing.T, f *policyFixture) {
				f.bypass = netpolicy.Bypass{Cause: "container app has NET_RAW", OnlyNetRaw: true}
				f.Networks.ByName["blue"].Policy.Mode = c.mode
				f.setKernel(map[firewall.Layer]error{firewall.Raw: c.lacks}, false)
				f.addPolicy("closed", fmt.Sprintf("policyTypes: [%s]", c.isolates))
				require.NoError(t, f.prepare("a"))
				f.Manager.mu.Lock()
				f.enabled[StepRules] = false // The attach itself must install the filter.
				f.Manager.mu.Unlock()
				require.NoError(t, f.start("a"))
				require.Equal(t, c.isFiltered, f.raw.Load() != nil)
				require.Equal(t, c.reason, f.Row("a").Policy.Reason)
				require.Regexp(t, c.message, f.Row("a").Policy.Message)
				f.Enable(StepRules)
				f.deletePolicy("closed")
				f.scanned()
				require.Nil(t, f.raw.Load())
			})
		})
	}
}

func TestPodsShareCompiledRules(t *testing.T) {
	policyTest(t, func(t *testing.T, f *policyFixture) {
		f.addPolicy("web", "ingress: [{ports: [{port: 80}]}]")
		require.NoError(t, errors.Join(f.prepare("a"), f.start("a"), f.prepare("b"), f.start("b")))
		f.scanned()
		spans := func(ifName string) *netpolicy.Span {
			table, _ := f.tables.Load(ifName)
			return &table.(firewall.Table).Rules[netpolicy.Ingress].Spans[0]
		}
		require.Same(t, spans("eth1"), spans("eth2"))

		before := f.Row("a")
		f.addPolicyFor("red", "other", "")
		f.addPolicy("b", "podSelector: {matchLabels: {pod: b}}, ingress: [{ports: [{port: 81}]}]")
		require.True(t, f.accepts("eth2", 81))
		require.False(t, f.accepts("eth1", 81))
		require.Same(t, before, f.Row("a"), "no step has run for the other pod")
	})
}
