// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/clusterdevices/outdated"
)

func TestWaitingForADrainIsNoFault(t *testing.T) {
	f := findingOf("", outdated.List{{Recreated: outdated.AfterDrain}}, "recreate the pod")
	require.Equal(t, Outdated, f.Kind)
	require.Contains(t, f.Do, "drain the pod's node")
}
