// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicehealth

import (
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestMissedEviction(t *testing.T) {
	type pool = v2alpha1.CiliumNetworkDriverDevicePoolConfig
	evicting := pool{FaultEffect: v2alpha1.FaultEffectNoExecute}
	dead := &tables.DeviceHealth{Faults: []tables.DeviceFault{{Fault: types.Fault{Cause: types.CauseNoCarrier}}}}
	old := version.MajorMinor(1, 37)
	require.Contains(t, MissedEviction(dead, evicting, old), "evicts no pod")
	require.Empty(t, MissedEviction(dead, evicting, version.MajorMinor(1, 38)))
	require.Empty(t, MissedEviction(dead, pool{}, old))
	require.Empty(t, MissedEviction(nil, evicting, old))
}
