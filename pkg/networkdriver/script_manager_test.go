// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkdriver_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// fileKind has the devices card0 and card1, which have no interface. Each Setup appends a line to the device's file in
// dir, and Free removes that file. Free fails while dir has a file named busy.
func fileKind(dir string) func() networkdriver.DeviceKindOut {
	return func() networkdriver.DeviceKindOut {
		return networkdriver.NewDeviceKind("file", func(types.Node) types.DeviceManager { return fileManager(dir) })
	}
}

type fileManager string

func (fileManager) Type() types.DeviceManagerType { return "file" }

func (m fileManager) Run(ctx context.Context, publish func(types.Snapshot)) error {
	publish(types.Snapshot{Devices: []types.Device{
		fileDevice{dir: string(m), name: "card0"}, fileDevice{dir: string(m), name: "card1"},
	}})
	<-ctx.Done()
	return nil
}

func (m fileManager) RestoreDevice(data []byte) (types.Device, error) {
	var stored [2]string
	err := json.Unmarshal(data, &stored)
	return fileDevice{dir: string(m), name: stored[0], kernelName: stored[1]}, err
}

// fileDevice has a kernelName only after Setup, so that the inventory shows the effect of Merge.
type fileDevice struct{ dir, name, kernelName string }

func (d fileDevice) IfName() string       { return d.name }
func (d fileDevice) KernelIfName() string { return d.kernelName }
func (d fileDevice) MarshalJSON() ([]byte, error) {
	return json.Marshal([2]string{d.name, d.kernelName})
}
func (fileDevice) Merge(prepared types.Device) types.Device { return prepared }
func (fileDevice) Link() nic.Identity                       { return nic.Identity{} }
func (fileDevice) HostState() nic.State                     { return nic.State{} }
func (fileDevice) Validate(types.DeviceConfig) error        { return nil }

func (fileDevice) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute { return nil }

func (d fileDevice) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool {
	return slices.Contains(f.IfNames, d.name)
}

func (d fileDevice) Setup(_ context.Context, cfg types.DeviceConfig) (types.Device, error) {
	path := filepath.Join(d.dir, d.name)
	before, _ := os.ReadFile(path)
	d.kernelName = "eth7"
	return d, os.WriteFile(path, fmt.Appendln(before, "vlan", cfg.VLAN()), 0o600)
}

func (d fileDevice) Free(context.Context, types.DeviceConfig) error {
	if _, err := os.Stat(filepath.Join(d.dir, "busy")); err == nil {
		return fmt.Errorf("%s is busy", d.name)
	}
	return os.RemoveAll(filepath.Join(d.dir, d.name))
}
