// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/dad"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/nri"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// devices is how many VFs each node has.
const devices = 16

func deviceName(number int) string { return fmt.Sprint("vf", number) }

// vf is a fake device with the attributes of a VF.
type vf struct {
	*claimtest.FakeDevice
	number int
}

func (v vf) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	return discoverytest.VF(v.number).Attrs()
}

func (v vf) Match(filter *v2alpha1.CiliumNetworkDriverDeviceFilter) bool {
	return len(filter.IfNames) == 0 || slices.Contains(filter.IfNames, v.Name)
}

// vfManager publishes the VFs once.
type vfManager struct{ claimtest.DeviceManager }

func (m vfManager) Run(ctx context.Context, publish func(types.Snapshot)) error {
	var found types.Snapshot
	for i := range devices {
		found.Devices = append(found.Devices, vf{&claimtest.FakeDevice{Host: m.Host, Name: deviceName(i)}, i})
	}
	publish(found)
	<-ctx.Done()
	return nil
}

func vfKind(host *claimtest.Host) device.Kind {
	manager := vfManager{claimtest.DeviceManager{Host: host}}
	return device.Kind{
		Type:   manager.Type(),
		Config: func(*v2alpha1.CiliumNetworkDriverDeviceManagerConfig) any { return "enabled" },
		Start:  func(types.Node) func(any) device.Manager { return func(any) device.Manager { return manager } },
	}
}

// emptyRuntime is a container runtime that is always connected, and had no sandbox at the agent's start.
type emptyRuntime struct{ hooks *nri.Hooks }

func (emptyRuntime) WaitConnected(context.Context) error   { return nil }
func (emptyRuntime) Status() (nri.Status, <-chan struct{}) { return nri.Status{Connected: true}, nil }

func (r emptyRuntime) Run(ctx context.Context) error {
	if _, err := r.hooks.Synchronize(ctx, nil, nil); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

// silentNetwork has no host that answers a probe.
type silentNetwork struct{}

func (silentNetwork) Probe(context.Context, *types.Attachment, []netip.Prefix, dad.Timeouts) ([]dad.Conflict, error) {
	return nil, nil
}

func (silentNetwork) Report(context.Context, *tables.DRAAllocation) (_ tables.ProbeResult, final bool) {
	return tables.ProbeResult{}, true
}
