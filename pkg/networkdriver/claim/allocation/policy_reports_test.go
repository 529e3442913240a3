// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy/policytest"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt/kubevirttest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestBridgedFramesOnEachKernel(t *testing.T) {
	const strict, bestEffort = v2alpha1.PolicyStrict, v2alpha1.PolicyBestEffort
	type kernel = map[firewall.Layer]error
	noConntrack := kernel{firewall.Bridge: firewall.ErrNoBridgeConntrack}
	noFamily := kernel{firewall.Bridge: firewall.ErrNoBridgeFamily, firewall.ClosedBridge: firewall.ErrNoBridgeFamily}
	for name, c := range map[string]struct {
		mode  string
		lacks kernel
		// table is IP if there is none for bridged frames.
		table           firewall.Layer
		reason, message string
	}{
		"complete":                 {strict, nil, firewall.Bridge, netpolicy.ReasonEnforced, "egress is open; the pod is isolated by closed$"},
		"Strict, no conntrack":     {strict, noConntrack, firewall.ClosedBridge, netpolicy.ReasonBridgeBlocked, "dropped: .*nf_conntrack_bridge"},
		"BestEffort, no conntrack": {bestEffort, noConntrack, firewall.IP, netpolicy.ReasonBridgeNotFiltered, "not filtered: .*nf_conntrack_bridge"},
		"Strict, no family":        {strict, noFamily, firewall.IP, netpolicy.ReasonBridgeNotFiltered, "not filtered: .*bridge family"},
		"BestEffort, no family":    {bestEffort, noFamily, firewall.IP, netpolicy.ReasonBridgeNotFiltered, "not filtered: .*bridge family"},
	} {
		check := func(t *testing.T, f *policyFixture) {
			state := f.scanned()
			require.Equal(t, c.reason, state.Reason)
			require.Regexp(t, c.message, state.Message)
			if table := f.bridged.Load(); c.table == firewall.IP {
				require.Nil(t, table)
			} else {
				require.Equal(t, []any{c.table, 7}, []any{table.Layer, table.Index})
			}
			f.setKernel(nil, true)
			require.Equal(t, netpolicy.ReasonEnforced, f.scanned().Reason, "the module was installed")
			require.True(t, f.bridged.Load().Rules[netpolicy.Ingress].Isolated)
		}
		begin := func(t *testing.T, f *policyFixture) error {
			f.Networks.ByName["blue"].Policy.Mode = c.mode
			f.setKernel(c.lacks, false)
			f.addPolicy("closed", "")
			require.NoError(t, f.prepare("a"))
			return f.start("a")
		}
		t.Run(name+", ordinary pod", func(t *testing.T) {
			policyTest(t, func(t *testing.T, f *policyFixture) {
				require.NoError(t, begin(t, f))
				require.Equal(t, netpolicy.ReasonEnforced, f.scanned().Reason, "nothing is bridged")
				require.Regexp(t, c.message, f.Row("a").Policy.Message)
				f.setKernel(c.lacks, true)
				check(t, f)
			})
		})
		t.Run(name+", virtual machine", func(t *testing.T) {
			policyTest(t, func(t *testing.T, f *policyFixture) {
				f.pod = netpolicy.PodOf(kubevirttest.Launcher(&corev1.Pod{}, kubevirt.VM{Name: "vm", UID: "1"}))
				if err := begin(t, f); name != "Strict, no family" {
					require.NoError(t, err)
					check(t, f)
				} else {
					require.ErrorIs(t, err, netpolicy.ErrOpenGuest)
					require.False(t, f.Executor.InPlace(f.Row("a").PodUID, "a"))
					require.True(t, f.Row("a").PodFault, "a tenant cannot mark the node Degraded")
				}
			})
		})
	}
}

func TestFailedBridgeTableIsRetried(t *testing.T) {
	policyTest(t, func(t *testing.T, f *policyFixture) {
		f.setKernel(map[firewall.Layer]error{firewall.Bridge: errors.New("out of memory")}, false)
		require.NoError(t, errors.Join(f.prepare("a"), f.start("a")))
		require.Contains(t, f.scanned().Message, "out of memory")
		f.setKernel(nil, false)
		require.Equal(t, "ingress is open, egress is open", f.scanned().Message)
		require.NotNil(t, f.bridged.Load())
	})
}

func TestPolicyForDeviceWithoutRulesIsReported(t *testing.T) {
	policyTest(t, func(t *testing.T, f *policyFixture) {
		f.Networks.ByName["blue"].Policy = nil
		f.pod = policytest.Annotated("storage")
		f.AddDevice(&claimtest.FakeDevice{Name: "c", NoLink: true})
		_, err := f.Prepare(t.Context(), newClaim("a", with("net1", "a")))
		require.NoError(t, errors.Join(err, f.start("a"), f.prepare("c"), f.start("c")))
		require.Zero(t, f.scanned())
		require.Zero(t, f.Row("c").Policy)
		f.addPolicyFor("storage,blue", "closed", "")
		require.Equal(t, netpolicy.ReasonNotEnforced, f.scanned().Reason)
		require.Regexp(t, "policy closed .* had no network", f.Row("a").Policy.Message)
		require.Equal(t, netpolicy.ReasonBypassable, f.Row("c").Policy.Reason)
		policies := f.api.Resource(netpolicy.Resource).Namespace(f.namespace)
		require.NoError(t, policies.Delete(t.Context(), "closed", metav1.DeleteOptions{}))
		require.Zero(t, f.scanned())
		require.Zero(t, f.Row("c").Policy)
	})
}

func TestUnlistedDefinitionIsReported(t *testing.T) {
	policyTest(t, func(t *testing.T, f *policyFixture) {
		f.pod = policytest.Annotated("storage")
		f.addPolicyFor("storage", "closed", "")
		_, err := f.Prepare(t.Context(), newClaim("a", with("net1", "a"), fromClaim(`{"network": "blue"}`)))
		require.NoError(t, errors.Join(err, f.start("a")))
		require.Equal(t, netpolicy.ReasonNotEnforced, f.scanned().Reason)
		require.Contains(t, f.Row("a").Policy.Message, "spec.policy.attachments")
	})
}

func TestDefinitionWithTheNameOfNetwork(t *testing.T) {
	for listing, reason := range map[string]string{
		"nad-0123456789abcdef": netpolicy.ReasonEnforced, "administered": netpolicy.ReasonNotEnforced,
	} {
		policyTest(t, func(t *testing.T, f *policyFixture) {
			f.addPolicy("closed", "")
			require.NoError(t, errors.Join(f.prepare("a"), f.start("a")))
			set := &unstructured.Unstructured{Object: map[string]any{
				"spec": map[string]any{"network": listing, "namespace": f.namespace},
			}}
			set.SetGroupVersionKind(v2alpha1.SchemeGroupVersion.WithKind(v2alpha1.PeerSetKind))
			set.SetName(netpolicy.AttachmentSetName(listing, f.namespace))
			set.SetAnnotations(map[string]string{netpolicy.AttachmentsAnnotation: f.namespace + "/blue"})
			require.NoError(t, f.api.Tracker().Create(peerSets, set, ""))
			require.Equal(t, reason, f.scanned().Reason)
			require.Equal(t, reason == netpolicy.ReasonNotEnforced, f.accepts("eth1", 80))
		})
	}
}

func TestGuestRulesKnowTheRouter(t *testing.T) {
	policyTest(t, func(t *testing.T, f *policyFixture) {
		router := netip.MustParseAddr("fe80::1")
		f.Networks.ByName["blue"].Routes = []types.Route{
			{To: netip.MustParsePrefix("2001:db8::/32"), Via: router},
			{To: netip.MustParsePrefix("10.0.0.0/8"), Via: netip.MustParseAddr("169.254.0.1")},
		}
		require.NoError(t, errors.Join(f.prepare("a"), f.start("a")))
		f.scanned()
		require.Equal(t, []netip.Addr{router}, f.bridged.Load().Routers)
	})
}
