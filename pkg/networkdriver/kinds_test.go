// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkdriver

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// brokenManager fails with its error, and panics without one.
type brokenManager struct {
	name types.DeviceManagerType
	err  error
}

func (m brokenManager) Type() types.DeviceManagerType            { return m.name }
func (brokenManager) RestoreDevice([]byte) (types.Device, error) { panic("bad record") }

func (m brokenManager) Run(context.Context, func(types.Snapshot)) error {
	if m.err == nil {
		panic("bad scan")
	}
	return m.err
}

func provideKind(name types.DeviceManagerType, m types.DeviceManager) cell.Cell {
	return cell.Provide(func() DeviceKindOut {
		return NewDeviceKind(name, func(types.Node) types.DeviceManager { return m })
	})
}

// Hive shuffles the group, so an order that depended on it would fail this test nearly every time.
func TestManagersStartInOrder(t *testing.T) {
	var managers []string
	for _, job := range jobsOfParts(t, provideKind("b", nil), provideKind("a", nil)).List {
		if name, isManager := strings.CutPrefix(job.Name, discovery.JobName("")); isManager {
			managers = append(managers, name)
		}
	}
	require.Equal(t, []string{"sr-iov", "dummy", "macvlan", "ipvlan", "netdev", "bridge", "ipoib", "a", "b"}, managers)
}

func TestBadManagerNames(t *testing.T) {
	for refusal, cells := range map[string][]cell.Cell{
		"two device managers have the name dummy": {provideKind("dummy", nil)},
		"two device managers have the name a":     {provideKind("a", nil), provideKind("a", nil)},
		`the name "My NICs" of a device manager`:  {provideKind("My NICs", nil)},
	} {
		a := newTestAgent(t, t.TempDir(), &nodeConfigs{}, newClientset(), cells...)
		require.ErrorContains(t, a.hive.Populate(slog.New(slog.DiscardHandler)), refusal)
	}
}

// An application's manager that fails is reported, and does not keep the agent from serving the other kinds.
func TestBrokenManagers(t *testing.T) {
	configs := &outage{nodeConfigs: nodeConfigs{first: nodeConfig(v2alpha1.CiliumNetworkDriverNodeConfigSpec{})}}
	a := newTestAgent(t, t.TempDir(), configs, newClientset(nodeObject()),
		provideKind("fails", brokenManager{"fails", errors.New("no card")}),
		provideKind("panics", brokenManager{name: "panics"}),
		provideKind("misnamed", brokenManager{name: "other"}),
		provideKind("missing", nil),
	).start(t)
	a.waitFor(t, nodestatus.ReasonWaitingForNRI)
	for _, cause := range []string{
		"device-manager-fails failed and is restarting: no card", "device manager panics: panic: bad scan",
		"device manager misnamed has the type", "device manager missing: panic: ",
	} {
		require.Eventually(t, func() bool { return configs.has(cause) }, 20*time.Second, 10*time.Millisecond, cause)
	}
}

func TestPanicInRestoreDeviceIsAnError(t *testing.T) {
	kind := NewDeviceKind("a", func(types.Node) types.DeviceManager { return brokenManager{name: "a"} }).Kind.kind
	_, err := kind.Start(types.Node{Logger: slog.New(slog.DiscardHandler)})(nil).Decode(nil, device.ClaimStatus)
	require.EqualError(t, err, "device manager a: panic: bad record")
}
