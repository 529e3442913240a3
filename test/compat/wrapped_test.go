// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

//lint:file-ignore SA1019 These tests use the released API on purpose, because it does not change.

package compat

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/attachments"
	"github.com/cilium/networkdriver/pkg/networkdriver/childlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/dummy"
	"github.com/cilium/networkdriver/pkg/networkdriver/netdev"
	"github.com/cilium/networkdriver/pkg/networkdriver/sriov"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

var errOverride = errors.New("the override ran")

// overrides hides the methods of a built-in device or manager that is embedded one level deeper.
type overrides struct{}

func (overrides) Setup(context.Context, types.DeviceConfig) (types.Device, error) {
	return nil, errOverride
}
func (overrides) Free(context.Context, types.DeviceConfig) error { return errOverride }
func (overrides) RestoreDevice([]byte) (types.Device, error)     { return nil, errOverride }

func TestWrappedDevice(t *testing.T) {
	restore := func(sample string) types.Device {
		record, err := types.DecodeRecord(read(t, "../../api/released/v0.2.0/stored/claim-status", sample))
		require.NoError(t, err)
		return restoreDevice(t, record.Manager, record.Device)
	}
	type (
		vf  struct{ *sriov.Device }
		nic struct{ *netdev.Device }
	)
	free := restore("version2-sriov.json").(*sriov.Device)
	free.Original = nil
	for _, wrapped := range []types.Device{
		&struct {
			vf
			overrides
		}{vf: vf{free}},
		&struct {
			nic
			overrides
		}{nic: nic{restore("version2-netdev.json").(*netdev.Device)}},
	} {
		var outside attachments.Outside
		_, err := outside.Setup(t.Context(), wrapped, types.DeviceConfig{})
		require.ErrorIs(t, err, errOverride)
		require.ErrorIs(t, outside.Free(t.Context(), wrapped, types.DeviceConfig{}), errOverride)
		require.Same(t, wrapped, device.Row(device.From(wrapped)))
		require.NotZero(t, device.InfoOf(wrapped).PCI, "the embedded device still describes the hardware")
	}
}

func TestWrappedManager(t *testing.T) {
	type (
		vfs     struct{ *sriov.Manager }
		nics    struct{ *netdev.Manager }
		links   struct{ *childlink.Manager }
		dummies struct{ *dummy.Manager }
	)
	for wrapped, reportsHealth := range map[types.DeviceManager]bool{
		struct {
			vfs
			overrides
		}{vfs: vfs{&sriov.Manager{}}}: true,
		struct {
			nics
			overrides
		}{nics: nics{&netdev.Manager{}}}: true,
		struct {
			links
			overrides
		}{links: links{&childlink.Manager{}}}: true,
		struct {
			dummies
			overrides
		}{dummies: dummies{&dummy.Manager{}}}: false,
	} {
		manager := device.FromManager(wrapped)
		_, err := manager.Decode(nil, device.ClaimStatus)
		require.ErrorIs(t, err, errOverride, "%T", wrapped)
		require.Equal(t, reportsHealth, manager.ReportsHealth(), "%T", wrapped)
	}
}
