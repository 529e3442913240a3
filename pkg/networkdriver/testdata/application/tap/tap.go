// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package tap is an application's own device manager. It gives pods the TAP interfaces that a pool lists in ifNames.
package tap

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/vishvananda/netlink"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

const name = "tap"

// Kind is a constructor for cell.Provide. It could take other objects of the Hive as arguments.
func Kind() networkdriver.DeviceKindOut {
	return networkdriver.NewDeviceKind(name, func(types.Node) types.DeviceManager {
		return manager{device("example0"), device("example1")}
	})
}

type manager []types.Device

func (manager) Type() types.DeviceManagerType { return name }

func (m manager) Run(ctx context.Context, publish func(types.Snapshot)) error {
	publish(types.Snapshot{Devices: m})
	<-ctx.Done()
	return nil
}

// RestoreDevice gets untrusted data, so it accepts only the manager's own devices.
func (m manager) RestoreDevice(data []byte) (types.Device, error) {
	var d device
	if err := json.Unmarshal(data, &d); err != nil || !slices.Contains(m, types.Device(d)) {
		return nil, fmt.Errorf("%.64q is not a TAP device", data)
	}
	return d, nil
}

// device is the name of an interface that exists from Setup to Free. Nothing else on the node may use that name.
type device string

func (d device) IfName() string                  { return string(d) }
func (d device) KernelIfName() string            { return string(d) }
func (d device) MarshalJSON() ([]byte, error)    { return json.Marshal(string(d)) }
func (d device) Merge(types.Device) types.Device { return d }

// Link tells the driver which interface to move into the pod, and HostState how to name it after its return.
func (d device) Link() nic.Identity {
	return nic.Identity{Kind: "tuntap", Alias: name + ":" + string(d)}
}
func (d device) HostState() nic.State { return nic.State{Name: string(d)} }

func (d device) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	return map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{"ifName": {StringValue: new(string(d))}}
}

// Match fails for a filter with any other field, because the device has none of those properties.
func (d device) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool {
	return reflect.DeepEqual(f, &v2alpha1.CiliumNetworkDriverDeviceFilter{IfNames: f.IfNames}) &&
		(len(f.IfNames) == 0 || slices.Contains(f.IfNames, string(d)))
}

// Validate accepts only what the driver itself applies in the pod. A network could require a VLAN.
func (d device) Validate(cfg types.DeviceConfig) error {
	for _, parameter := range cfg.Parameters() {
		if !slices.Contains([]string{"podIfName", "addresses", "routes"}, parameter) {
			return fmt.Errorf("%s: a TAP device does not support this parameter", parameter)
		}
	}
	return nil
}

func (d device) Setup(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	link := &netlink.Tuntap{LinkAttrs: netlink.LinkAttrs{Name: string(d)}, Mode: netlink.TUNTAP_MODE_TAP}
	err := d.Free(ctx, cfg) // Setup must be repeatable.
	if err == nil {
		err = netlink.LinkAdd(link)
	}
	if err == nil {
		err = netlink.LinkSetAlias(link, d.Link().Alias)
	}
	if err != nil {
		return nil, errors.Join(err, d.Free(ctx, cfg))
	}
	return d, nil
}

func (d device) Free(context.Context, types.DeviceConfig) error {
	link, err := netlink.LinkByName(string(d))
	if _, gone := errors.AsType[netlink.LinkNotFoundError](err); gone {
		return nil
	} else if err != nil {
		return err
	}
	return netlink.LinkDel(link)
}
