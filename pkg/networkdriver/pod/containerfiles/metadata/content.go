// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package metadata

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	kubetypes "k8s.io/apimachinery/pkg/types"
	metadataapi "k8s.io/dynamic-resource-allocation/api/metadata"
	"k8s.io/dynamic-resource-allocation/devicemetadata"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// Complete adds the current metadata to a claim's prepared devices.
func (f *Files) Complete(claim kubetypes.UID, devices []kubeletplugin.Device) {
	if f.Disabled() != nil {
		return
	}
	for row := range f.Allocations.List(f.DB.ReadTxn(), tables.AllocationsByClaim(claim)) {
		for i, d := range devices {
			if d.PoolName == pools.Name(f.Node, row.Pool) && d.DeviceName == row.Published() && ptr.Deref(d.ShareID, "") == row.ShareID {
				devices[i].Metadata = f.metadataOf(row)
			}
		}
	}
}

// metadataOf returns the metadata of a row's device.
func (f *Files) metadataOf(row *tables.DRAAllocation) *kubeletplugin.DeviceMetadata {
	m := &kubeletplugin.DeviceMetadata{Attributes: f.published(row)}
	f.addRDMA(m.Attributes, row)
	f.addClock(m.Attributes, row)
	a := row.Attachment
	if a == nil {
		return m
	}
	if vlan := row.Config.VLAN(); vlan != 0 {
		m.Attributes[AttributeVLAN] = resourceapi.DeviceAttribute{IntValue: new(int64(vlan))}
	}
	m.NetworkData = row.NetworkData()
	if m.NetworkData == nil {
		return m
	}
	for name, value := range settingsOf(row.Config) {
		if value != "" {
			m.Attributes[name] = resourceapi.DeviceAttribute{StringValue: &value}
		}
	}
	mtu := row.Config.MTU()
	if mtu == 0 && !row.Config.AllocateOnly { // with allocateOnly, a CNI plugin may have changed the MTU
		mtu = row.PreparedDevice.HostState().MTU
	}
	if mtu != 0 {
		m.Attributes[AttributePodMTU] = resourceapi.DeviceAttribute{IntValue: new(int64(mtu))}
	}
	return m
}

// published returns the ResourceSlice attributes of the row's device. If the device is currently missing from the
// inventory, the attributes come from the claim's existing file.
func (f *Files) published(row *tables.DRAAllocation) map[string]resourceapi.DeviceAttribute {
	described := map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{}
	if entry, _, found := f.Devices.Get(f.DB.ReadTxn(), tables.DeviceByName(row.Inventoried())); found {
		pool := f.Governing(row)
		described = pools.Describe(pool, f.Attributes(pool), entry)
	} else if written, err := f.read(row.ClaimRef(), row.Request); err == nil {
		for _, d := range written {
			if d.Pool == pools.Name(f.Node, row.Pool) && d.Name == row.Published() {
				described = d.Attributes
				delete(described, AttributePodMTU)
				delete(described, AttributeVLAN)
				for name := range settingsOf(row.Config) {
					delete(described, resourceapi.QualifiedName(name))
				}
			}
		}
	}
	attributes := make(map[string]resourceapi.DeviceAttribute, len(described)+2)
	for name, value := range described {
		attributes[string(name)] = value
	}
	return attributes
}

// read returns the devices in a request's file. The error wraps [fs.ErrNotExist] if there is no file, or if the file
// belongs to another claim with the same name.
func (f *Files) read(claim tables.ClaimRef, request string) ([]metadataapi.Device, error) {
	file, err := os.Open(f.pathOf(claim, request))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var written metadataapi.DeviceMetadata
	if err := devicemetadata.DecodeMetadataFromStream(json.NewDecoder(file), &written); err != nil {
		return nil, fmt.Errorf("%s: %w", file.Name(), err)
	}
	if written.UID != claim.UID {
		return nil, fmt.Errorf("%s belongs to another claim: %w", file.Name(), fs.ErrNotExist)
	}
	var devices []metadataapi.Device
	for _, r := range written.Requests {
		devices = append(devices, r.Devices...)
	}
	return devices, nil
}

// Update rewrites a claim's files from rows, which must be all rows of that claim. Call Update before a container
// starts, because a container keeps seeing the file as it was at its start. A claim that an older agent prepared
// without metadata gets no files, because kubelet would not mount them.
func (f *Files) Update(rows []*tables.DRAAllocation) error {
	if f.Disabled() != nil {
		return nil
	}
	claim := rows[0].ClaimRef()
	requests := map[string][]kubeletplugin.Device{}
	for _, row := range rows {
		requests[row.Request] = append(requests[row.Request], kubeletplugin.Device{
			PoolName: pools.Name(f.Node, row.Pool), DeviceName: row.Published(), Metadata: f.metadataOf(row),
		})
	}
	for _, request := range slices.Sorted(maps.Keys(requests)) {
		devices := requests[request]
		written, err := f.read(claim, request)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			f.Logger.Debug("Claim has no metadata file; an older agent may have prepared it",
				"claim", claim, "request", request)
			continue
		case err == nil && f.upToDate(written, devices):
			continue
		case err == nil:
			crashpoint.Here(crashpoint.MetadataBefore)
			err = f.rewrite(rows, request, devices)
			crashpoint.Here(crashpoint.MetadataAfter)
		}
		if err != nil {
			return fmt.Errorf("write device metadata file: claim %s, request %s: %w", claim, request, err)
		}
	}
	return nil
}

// rewrite makes kubeletplugin write the file, through a temporary helper that has no sockets. The helper that kubelet
// calls exists only after registration, and devices can be attached before that.
func (f *Files) rewrite(rows []*tables.DRAAllocation, request string, devices []kubeletplugin.Device) error {
	ctx := context.Background()
	claim := rows[0].ClaimRef()
	helper, err := kubeletplugin.Start(ctx, nil, append(f.Options(),
		kubeletplugin.DriverName(f.Driver), kubeletplugin.NodeName(f.Node), kubeletplugin.KubeClient(f.Client),
		kubeletplugin.PluginDataDirectoryPath(f.PluginDir), kubeletplugin.MetadataFileOps(f.operationsFor(rows)),
		kubeletplugin.DRAService(false), kubeletplugin.RegistrationService(false), kubeletplugin.HealthService(false))...)
	if err != nil {
		return err
	}
	defer helper.Stop()
	return helper.UpdateRequestMetadata(ctx, claim.Namespace, claim.Name, claim.UID, request, devices)
}

// upToDate reports whether the file already describes these devices.
func (f *Files) upToDate(written []metadataapi.Device, devices []kubeletplugin.Device) bool {
	var wanted []metadataapi.Device
	for _, d := range devices {
		m := metadataapi.Device{
			Driver: f.Driver, Pool: d.PoolName, Name: d.DeviceName, NetworkData: d.Metadata.NetworkData,
			Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{},
		}
		for name, value := range d.Metadata.Attributes {
			m.Attributes[resourceapi.QualifiedName(name)] = value
		}
		wanted = append(wanted, m)
	}
	return equality.Semantic.DeepEqual(written, wanted)
}
