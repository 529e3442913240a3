// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestKeepAddressesWaitsForTheLease(t *testing.T) {
	h := newRealHost(t)
	run := t.TempDir()
	h.ip("address flush dev rail0")
	d := h.nic()
	dir := filepath.Join(run, "systemd/netif/links")
	d.manager.managers = netmanager.New(run)
	require.NoError(t, os.MkdirAll(dir, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, fmt.Sprint(h.rail().Attrs().Index)), []byte("ADMIN_STATE=configuring"), 0o600))
	lease := testenv.Command(t, h.path, "ip", "address", "add", "10.0.0.9/24", "dev", "rail0")
	ctx := t.Context()
	defer time.AfterFunc(leasePoll, func() { _ = lease.Run() }).Stop() // The lease comes after the first read.
	found, err := devicetest.From(d.Remember(ctx, types.DeviceConfig{KeepAddresses: true}))
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(found.Info().Addressing), "10.0.0.9")
}
