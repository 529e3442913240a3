// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestRecordHidesOtherTenantsAttachments(t *testing.T) {
	row := &tables.DRAAllocation{ClaimNamespace: "red", PreparedDevice: &claimtest.FakeDevice{Name: "a"}}
	row.Config.Joined = &types.Network{
		Policy: &v2alpha1.PolicyEnforcement{Attachments: []string{"blue/secret", "default/shared", "red/own"}},
	}
	s, err := statusOf(row, testNode, testBoot, "")
	require.NoError(t, err)
	require.Contains(t, s.Data, `"attachments":["default/shared","red/own"]`)
	require.Len(t, row.Enforcement().Attachments, 3, "the agent keeps all")
}
