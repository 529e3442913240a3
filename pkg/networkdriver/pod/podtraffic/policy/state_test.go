// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policy

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
)

var (
	errInjected = errors.New("injected failure")
	netAdmin    = netpolicy.Bypass{Cause: "it has NET_ADMIN"}
	netRaw      = netpolicy.Bypass{Cause: "it has NET_RAW", OnlyNetRaw: true}
)

func TestReasonOfCondition(t *testing.T) {
	open := bridgeState{cause: errInjected}
	closed := bridgeState{cause: errInjected, table: firewall.Table{Layer: firewall.ClosedBridge}}
	guest := input{hasGuest: true}
	for name, test := range map[string]struct {
		found findings
		want  string
	}{
		"no problem":               {findings{}, netpolicy.ReasonEnforced},
		"held address":             {findings{input: input{held: true}}, netpolicy.ReasonAddressHeld},
		"refused policy":           {findings{refusal: errInjected}, netpolicy.ReasonPolicyRefused},
		"policy without effect":    {findings{input: input{gap: "gap"}}, netpolicy.ReasonNotEnforced},
		"open bridge, no guest":    {findings{bridge: open}, netpolicy.ReasonEnforced},
		"open bridge with guest":   {findings{input: guest, bridge: open}, netpolicy.ReasonBridgeNotFiltered},
		"closed bridge with guest": {findings{input: guest, bridge: closed}, netpolicy.ReasonBridgeBlocked},
		"NET_ADMIN":                {findings{input: input{bypass: netAdmin}}, netpolicy.ReasonBypassable},
		"spoofing":                 {findings{input: input{spoofing: "it may"}}, netpolicy.ReasonBypassable},
		"NET_RAW with a filter":    {findings{input: input{bypass: netRaw}}, netpolicy.ReasonEnforced},
		"NET_RAW without a filter": {
			findings{input: input{bypass: netRaw}, raw: rawState{cause: errInjected}}, netpolicy.ReasonBypassable,
		},
	} {
		t.Run(name, func(t *testing.T) {
			test.found.table = &firewall.Table{}
			require.Equal(t, test.want, test.found.state().Reason)
		})
	}
	require.Equal(t, netpolicy.ReasonBypassable, findings{}.state().Reason, "a device without an interface")
}

func TestMessageNamesEveryProblem(t *testing.T) {
	state := findings{
		input: input{gap: "policy db has no effect", bypass: netAdmin}, table: &firewall.Table{}, refusal: errInjected,
	}.state()
	require.Equal(t, netpolicy.ReasonPolicyRefused, state.Reason, "the most urgent problem is the reason")
	for _, fact := range []string{errInjected.Error(), "policy db has no effect", netAdmin.Cause} {
		require.Contains(t, state.Message, fact)
	}
}

func TestWhoGetsRawFilter(t *testing.T) {
	for name, test := range map[string]struct {
		in       input
		isolated netpolicy.Direction
		want     bool
	}{
		"isolated egress":           {input{}, netpolicy.Egress, true},
		"NET_RAW":                   {input{bypass: netRaw}, netpolicy.Egress, true},
		"only ingress is isolated":  {input{bypass: netRaw}, netpolicy.Ingress, false},
		"the pod could delete it":   {input{bypass: netAdmin}, netpolicy.Egress, false},
		"the network sets the mode": {input{mode: v2alpha1.PolicyBestEffort}, netpolicy.Egress, false},
	} {
		var table firewall.Table
		table.Rules[test.isolated].Isolated = true
		require.Equal(t, test.want, needsRawFilter(test.in, table), name)
	}
}

func TestStrictNetworkClosesUnfilteredBridge(t *testing.T) {
	for name, test := range map[string]struct {
		isStrict   bool
		failure    error
		wantClosed bool
	}{
		"strict and filtered":        {true, nil, false},
		"strict without conntrack":   {true, firewall.ErrNoBridgeConntrack, true},
		"strict without any filter":  {true, firewall.ErrNoBridgeFamily, false},
		"tolerant without conntrack": {false, firewall.ErrNoBridgeConntrack, false},
	} {
		t.Run(name, func(t *testing.T) {
			install := func(wanted, _ firewall.Table) error {
				if wanted.Layer == firewall.Bridge {
					return test.failure
				}
				return nil
			}
			state, err := new(Enforcer).coverBridge(
				input{link: link{index: 7}}, firewall.Table{CheckSource: test.isStrict}, bridgeState{}, install)
			require.NoError(t, err, "a pod without a guest starts anyway")
			require.ErrorIs(t, state.cause, test.failure)
			require.Equal(t, test.wantClosed, state.isClosed())
		})
	}
}
