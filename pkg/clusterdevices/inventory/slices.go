// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package inventory

import (
	"cmp"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
)

// PublishedDevice is a device in a ResourceSlice.
type PublishedDevice struct {
	ListedDevice
	// published is the pool's name in the slice.
	published string
	// maxClaims is the number of claims that can use the device at the same time.
	maxClaims int
}

// PublishedDevices returns the devices of a slice.
func PublishedDevices(slice *resourceapi.ResourceSlice) []PublishedDevice {
	devices := make([]PublishedDevice, 0, len(slice.Spec.Devices))
	node := ""
	driver := intern(slice.Spec.Driver)
	published := intern(slice.Spec.Pool.Name)
	if slice.Spec.NodeName != nil {
		node = intern(*slice.Spec.NodeName)
	}
	_, configured := split(published)
	for _, d := range slice.Spec.Devices {
		text := func(name resourceapi.QualifiedName) string { return supply.Attribute(&d, name) }
		o := PublishedDevice{published: published, maxClaims: supply.MaxClaims(&d), ListedDevice: ListedDevice{
			Node: node, Pool: intern(cmp.Or(text("pool"), configured)), Device: d.Name, Driver: driver,
			Manager: intern(text("deviceManager")), PF: intern(text("pfName")),
			HostInterface: cmp.Or(text("kernelIfName"), text("ifName")),
		}}
		for _, t := range d.Taints {
			p := DeviceProblem{Kind: "taint", Name: intern(t.Key), Value: intern(t.Value), Effect: string(t.Effect)}
			if t.TimeAdded != nil {
				p.Since = *t.TimeAdded
			}
			o.Problems = append(o.Problems, p)
		}
		devices = append(devices, o)
	}
	return devices
}

// Visit calls add for each allocated share of the device, and then for the device itself. shares must be the result of
// [SharesOf] for uses.
func (o PublishedDevice) Visit(uses map[Key]*Use, shares map[Key][]Key, add func(ListedDevice)) {
	k := o.Key()
	for _, share := range shares[k] {
		add(o.with(share, uses[share]))
	}
	d := o.with(k, uses[k])
	if taken := len(shares[k]); taken > 0 && taken >= o.maxClaims {
		d.State = StateFull
	}
	add(d)
}

// with returns the device, or one share of it, combined with its use, which may be nil.
func (o PublishedDevice) with(k Key, use *Use) ListedDevice {
	d := o.ListedDevice
	d.Device = k.name()
	d.State = StateFree
	if use != nil {
		d.Device = cmp.Or(use.vf, d.Device)
		d.Use = use
		d.State = use.state
		d.Problems = append(slices.Clip(d.Problems), use.problems...) // Clip prevents writing to o.Problems.
	}
	return d
}

// Unpublished returns a device that a claim holds but that is no longer in any ResourceSlice.
func Unpublished(k Key, use *Use) ListedDevice {
	node, pool := split(k.Pool)
	return ListedDevice{
		Node: node, Pool: pool, Device: cmp.Or(use.vf, k.name()), Driver: k.Driver, State: use.state, Use: use,
		Problems: append([]DeviceProblem{{Kind: "slice", Name: "withdrawn",
			Message: "a claim has the device, but the node no longer " +
				"publishes it"}},
			use.problems...),
	}
}

// split splits a published pool name of the form <node>/<pool>.
func split(published string) (node, pool string) {
	node, pool, ok := strings.Cut(published, "/")
	if !ok {
		return "", published
	}
	return node, pool
}

// Key returns the key that identifies the device.
func (o PublishedDevice) Key() Key {
	return Key{Driver: o.Driver, Pool: o.published, Device: o.ListedDevice.Device}
}

// Allocated returns a device that a claim holds. If published lacks the device, only its key describes it.
func Allocated(k Key, use *Use, published map[Key]PublishedDevice) ListedDevice {
	o, found := published[k.Whole()]
	if !found {
		o.Driver = k.Driver
		o.Node, o.Pool = split(k.Pool)
	}
	return o.with(k, use)
}
