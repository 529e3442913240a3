// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicefit

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/networks/netsettings"
	"github.com/cilium/networkdriver/pkg/problem"
)

func TestWhoseSettingDoesNotFit(t *testing.T) {
	vf := devicekind.Of(devicekind.SRIOV)
	macvlan := devicekind.Of("macvlan")
	reachable := &netsettings.Network{ReachableFromNode: true}
	jumbo := &netsettings.Network{MTU: 9000}
	parent := &Facts{Kind: &macvlan, MaxMTU: 1500}
	for name, tt := range map[string]struct {
		refusal *Refusal
		isFault bool
	}{
		"the kind": {checkNodePath(&config{Joined: reachable}, &Facts{Kind: &vf}), true},
		"the mode": {
			checkNodePath(&config{Joined: reachable}, &Facts{Kind: &macvlan, Mode: "vepa"}), true,
		},
		"keepAddresses":     {checkNodePath(&config{Joined: reachable, KeepAddresses: true}, parent), false},
		"the network's MTU": {checkParent(&config{Joined: jumbo}, parent), true},
		"the claim's MTU":   {checkParent(&config{Joined: jumbo, PodMTU: 2000}, parent), false},
	} {
		reason := problem.Parse(problem.Report(problem.Permanent(tt.refusal.Err)).Error()).Reason
		require.Equal(t, tt.isFault, !reason.IsRefusal(), name)
		require.Equal(t, tt.isFault, IsMisconfiguration(tt.refusal.Err), name)
	}
}
