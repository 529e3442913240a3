// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ownership

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
)

// owned is a device with a NIC.
type owned struct {
	device.Extended
	key string
}

func (o owned) Info() device.Info {
	info := o.Extended.Info()
	info.OwnerKey = o.key
	return info
}

// After a restart, the driver owns exactly the prepared NICs, including those that an older agent did not own.
func TestReclaim(t *testing.T) {
	nics := NICs{nicowner.Dir(t.TempDir())}
	for key, device := range map[string]string{"pci-0000:03:10.7": "0000-03-10-7", "pci-0000:03:10.6": "0000-03-10-6"} {
		_, err := nics.Take(key, device)
		require.NoError(t, err)
	}
	_, err := nics.Claim("pci-0000:04:00.0", nicowner.Owner{Program: "amd-host-device", For: "x"})
	require.NoError(t, err)

	nics.Reclaim(slog.New(slog.DiscardHandler), []types.Device{
		&discoverytest.FakeDevice{Name: "dummy0"},
		owned{&discoverytest.FakeDevice{Name: "0000-03-10-0"}, "pci-0000:03:10.0"},
	}, []string{"0000-03-10-6"})

	keys, err := nics.Owned(Program)
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"pci-0000:03:10.0", "pci-0000:03:10.6"}, keys)
	keys, err = nics.Owned("amd-host-device")
	require.NoError(t, err)
	require.Equal(t, []string{"pci-0000:04:00.0"}, keys)
}
