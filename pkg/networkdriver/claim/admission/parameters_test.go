// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNearlySame(t *testing.T) {
	const testDriver = "networkdriver.cilium.io"
	for b, want := range map[string]bool{
		testDriver: true, "networkdrivr.cilium.io": true, "netwrokdriver.cilium.io": true, "networkdriver.cilium.oi": true, "network-driver.cilium.io": true,
		"networkdrivers.cilium.iox": true, "netdriver.cilium.io": false, "": false, "networkdriver": false, strings.Repeat("x", len(testDriver)): false,
	} {
		require.Equal(t, want, nearlySame(testDriver, b), b)
		require.Equal(t, want, nearlySame(b, testDriver), b)
	}
}
