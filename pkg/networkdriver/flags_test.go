// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkdriver

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInterfacesAreReboundAutomaticallyByDefault(t *testing.T) {
	require.Equal(t, "auto", defaultConfig.RenewInterfaces)
}
