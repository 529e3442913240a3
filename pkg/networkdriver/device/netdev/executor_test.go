// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netdev"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// A virtual machine's VF gets a new permanent address with its driver, so the journal must forget the old one first.
func TestLostDriverEndsThePermanentMAC(t *testing.T) {
	var stored *tables.DRAAllocation
	row := &tables.DRAAllocation{PreparedDevice: netdev.UnboundNIC(t)}
	row, err := executor.NewHost(executor.HostParams{}).Rebind(t.Context(), row,
		func(row *tables.DRAAllocation, _ string) error { stored = row; return nil })
	require.NoError(t, err)
	require.Same(t, row, stored)
	require.Empty(t, stored.PreparedDevice.Link().PermMAC)
}
