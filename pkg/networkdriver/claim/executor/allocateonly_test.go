// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// takeable is a NIC that a CNI plugin can take. Calling Setup on it panics, because that method is nil.
type takeable struct {
	device.Extended
	id    nic.Identity
	attrs map[resourceapi.QualifiedName]resourceapi.DeviceAttribute
	// freed is called when the device is released.
	freed func() error
}

func (d takeable) IfName() string     { return "vf" }
func (d takeable) Link() nic.Identity { return d.id }
func (d takeable) Info() device.Info {
	return device.Info{Name: "vf", KernelIfName: "vf0", OwnerKey: "pci-0000:03:00.1"}
}

func (d takeable) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute { return d.attrs }
func (d takeable) HostState() nic.State                                             { return nic.State{Name: "vf0", MTU: 1500} }
func (d takeable) KernelIfName() string                                             { return "vf0" }
func (d takeable) Free(context.Context, types.DeviceConfig) error                   { return d.freed() }

// TestAllocateOnly follows a link that a CNI plugin moves into a pod and back.
func TestAllocateOnly(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	hostPath, podPath := testenv.NetNS(t), testenv.NetNS(t)
	host, err := nic.Open(log, hostPath, "")
	require.NoError(t, err)
	t.Cleanup(host.Close)
	pod, err := nic.Open(log, podPath, "")
	require.NoError(t, err)
	t.Cleanup(pod.Close)
	require.NoError(t, host.Add("veth", "vf0", 0))
	link, err := host.ByName("vf0")
	require.NoError(t, err)
	alias := "the VF"
	require.NoError(t, host.Change(link.Attrs().Index, rtlink.Change{Alias: &alias}))

	sysfs := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(sysfs, "bus/pci/devices/0000:03:00.1/net"), 0o755))
	o := NewHost(HostParams{
		Mover:  links.New(log, links.Config{HostNetNS: hostPath, Sysfs: sysfs}),
		Owners: ownership.NICs{Dir: nicowner.Dir(t.TempDir())},
	})
	dev := takeable{id: nic.Identity{Kind: "veth", Alias: alias}}
	config := types.DeviceConfig{AllocateOnly: true}

	require.ErrorContains(t, o.Validate(dev, config), "for devices with a PCI address")
	dev.attrs = map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{types.AttributeMultusDeviceID: {}}
	require.NoError(t, o.Validate(dev, config))
	require.Error(t, o.Validate(takeable{attrs: dev.attrs}, config), "it has no interface")

	_, err = o.Setup(t.Context(), dev, config)
	require.NoError(t, err)
	owner, err := o.Owners.Owner(dev.Info().OwnerKey)
	require.NoError(t, err)
	require.Nil(t, owner, "the plugin could not take it")
	_, err = o.Attach(t.Context(), podPath, dev, 0, config, func() {})
	require.ErrorIs(t, err, errNotTaken, "the pod would run without it")

	plugin := nicowner.Owner{Program: "amd-host-device", For: "interface net1 of container c1"}
	_, err = o.Owners.Claim(dev.Info().OwnerKey, plugin)
	require.NoError(t, err)
	require.NoError(t, host.Change(link.Attrs().Index, rtlink.Change{To: pod.NS, Name: "net1"}))
	attachment, err := o.Attach(t.Context(), podPath, dev, 0, config, func() {})
	require.NoError(t, err)
	require.Equal(t, "net1", attachment.IfName)

	dev.freed = func() error { t.Error("freed while the plugin has it"); return nil }
	for _, free := range []func() error{
		func() error { return o.Free(t.Context(), dev, config) },
		func() error { _, err := o.Setup(t.Context(), dev, config); return err }, // for the next claim
	} {
		err := free()
		require.ErrorContains(t, err, "the device is not released yet: ")
		require.ErrorContains(t, err, "amd-host-device has it for interface net1 of container c1")
	}
	require.NoError(t, o.Owners.Release(dev.Info().OwnerKey, plugin.Program))
	elsewhere := dev
	elsewhere.id = nic.PCI("0000:03:00.1")
	require.ErrorIs(t, o.Free(t.Context(), elsewhere, config), errNotReturned, "a plugin that writes no owner file")

	// The link returns to the host with the pod's name and MTU, as if the namespace was deleted before the plugin was
	// called.
	inPod, err := pod.ByName("net1")
	require.NoError(t, err)
	require.NoError(t, pod.Change(inPod.Attrs().Index, rtlink.Change{To: host.NS, Name: "net1", MTU: 1400}))
	free := 0
	dev.freed = func() error {
		free++
		owner, err := o.Owners.Owner(dev.Info().OwnerKey)
		require.NoError(t, err)
		require.Equal(t, ownership.Program, owner.Program, "another pod's plugin could take it meanwhile")
		return nil
	}
	require.NoError(t, o.Free(t.Context(), dev, config))
	require.Equal(t, 1, free)
	home, err := host.ByName("vf0")
	require.NoError(t, err)
	require.NotNil(t, home)
	require.Equal(t, 1500, home.Attrs().MTU)
}
