// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkdriver

import (
	"cmp"
	"slices"

	"github.com/cilium/hive/cell"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// DeviceKind is a member of the Hive value group from which the driver takes its device managers.
type DeviceKind struct {
	kind device.Kind
}

// DeviceKindOut adds a kind to the group. Return it from a constructor in [cell.Provide].
type DeviceKindOut struct {
	cell.Out

	Kind DeviceKind `group:"network-driver-device-kinds"`
}

// NewDeviceKind adds an application's own device manager to the driver. The name is a DNS label, and equals the
// manager's Type. testdata/application has an example.
//
// The driver calls newManager once, when it starts to serve the node. It then runs the manager whatever
// deviceManagerConfigs says, and serves no claim until Run has published or failed. A failed Run is reported in the
// NodeConfig's status and called again. A panic in newManager, Run or RestoreDevice counts as an error, and any other
// one is a panic of the driver. The manager must recover in goroutines of its own.
//
// A pool's deviceManagers cannot name the manager, so pools select its devices by the other fields of a filter. The
// driver relies on each device's Match and Validate, and on the manager not to publish the node's own network. A
// Validate that accepts the parameter network must also refuse what it cannot apply of the config's Tag, Rights and
// Joined. The driver gives such a device no derived MAC address.
//
// The journal gets a device before its Setup. After a crash, RestoreDevice and Free therefore also get devices whose
// Setup has not finished. A device whose Setup changes existing state implements [types.Rememberer] for that case.
func NewDeviceKind(name types.DeviceManagerType, newManager func(types.Node) types.DeviceManager) DeviceKindOut {
	return DeviceKindOut{Kind: DeviceKind{kind: device.ForeignKind(name, newManager)}}
}

// withAdded appends an application's kinds in the order of their names, because Hive shuffles a group.
func withAdded(kinds []device.Kind, group []DeviceKind) ([]device.Kind, error) {
	byName := func(a, b DeviceKind) int { return cmp.Compare(a.kind.Type, b.kind.Type) }
	for _, member := range slices.SortedFunc(slices.Values(group), byName) {
		switch name := member.kind.Type; {
		case len(validation.IsDNS1123Label(name.String())) > 0:
			return nil, problem.Errorf("the name %q of a device manager is not a DNS label", name).
				Fix("pass at most 63 lower case letters, digits and '-' to NewDeviceKind")
		case slices.ContainsFunc(kinds, func(k device.Kind) bool { return k.Type == name }):
			return nil, problem.Errorf("two device managers have the name %s", name).
				Fix("pass another name to NewDeviceKind")
		}
		kinds = append(kinds, member.kind)
	}
	return kinds, nil
}
