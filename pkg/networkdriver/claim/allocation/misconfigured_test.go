// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
)

func TestMisconfigurationRaisesNoAlert(t *testing.T) {
	failure := errors.New("no")
	require.False(t, isRefusal(failure))
	require.True(t, isRefusal(devicefit.Misconfiguration(failure)))
}
