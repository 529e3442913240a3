// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

type warnedReasons []string

func (w *warnedReasons) WarnClaim(_ tables.ClaimRef, _ resourceapi.ResourceClaimConsumerReference, reason, _ string) {
	*w = append(*w, reason)
}

func TestGuestOnSubinterfaceIsWarned(t *testing.T) {
	for manager, want := range map[types.DeviceManagerType]warnedReasons{
		types.DeviceManagerTypeMacvlan: {claimdevices.ReasonNotBridgeable},
		types.DeviceManagerTypeIPvlan:  {claimdevices.ReasonNotBridgeable},
		types.DeviceManagerTypeBridge:  nil,
	} {
		var warned warnedReasons
		c := partialChecker(Params{Events: &warned, VirtualMachineOf: func(context.Context, *tables.DRAAllocation) (kubevirt.VM, error) {
			return kubevirt.VM{Name: "db", UID: "1"}, nil
		}})
		require.NoError(t, c.admitVirtualMachine(t.Context(), resourceapi.ResourceClaimConsumerReference{},
			&wanted{manager: manager}, &tables.DRAAllocation{}))
		require.Equal(t, want, warned, manager)
	}
}
