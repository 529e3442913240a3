// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rdmafiles

import (
	"context"
	"fmt"
	"slices"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Check refuses a device if the containers of another device may hold one of its device files. That also applies to a
// claim without RDMA, whose VF has an RDMA device all the same.
func (h *Holders) Check(row *tables.DRAAllocation) error {
	holders, err := h.holders()
	if len(holders) == 0 {
		return err
	}
	other, file := heldByOther(holders, presentFiles(row.PreparedDevice, row.Config))
	if file == "" {
		return nil
	}
	return problem.WithConfidential(errHeld(file),
		fmt.Sprintf("pod %s got %s for device %s", other.row.Pod(), file, other.row.DeviceName))
}

// errHeld names no pod, because tenants read it.
func errHeld(file string) error {
	return problem.Errorf("its RDMA device now has the file %s, which a running container got for another device", file).
		Fix("ask an administrator to recreate the pod that holds the file")
}

// presentFiles returns the files that the device's RDMA device has now, or zero. A subinterface without RDMA has none,
// because its parent's device is the node's.
func presentFiles(dev types.Device, config types.DeviceConfig) types.Exposure {
	info := device.InfoOf(dev)
	isShared := info.ShareOf != "" || info.IsShared()
	if info.RDMAName == "" || info.RDMADevice().Soft || (isShared && !config.RDMA) {
		return types.Exposure{}
	}
	// A device whose files cannot be found has none that a container could open.
	e, _ := device.ExposureOf(device.From(dev), types.DeviceConfig{RDMA: true})
	return types.Exposure{Address: e.Address, Nodes: numbered(e)}
}

func heldByOther(holders []holder, present types.Exposure) (holder, string) {
	for _, other := range holders {
		for _, file := range present.Nodes {
			if other.Address != present.Address && slices.Contains(other.Files, file) {
				return other, file
			}
		}
	}
	return holder{}, ""
}

// Examining returns the examiners with the health condition [types.CauseRDMAFilesChanged] added to theirs.
func (h *Holders) Examining(examiners map[types.DeviceManagerType]types.Examiner,
) map[types.DeviceManagerType]types.Examiner {
	all := make(map[types.DeviceManagerType]types.Examiner, len(examiners))
	for manager, e := range examiners {
		all[manager] = examiner{e, h}
	}
	return all
}

type examiner struct {
	types.Examiner
	holders *Holders
}

func (e examiner) Examine(ctx context.Context, devices []types.Prepared, fresh bool) ([][]types.Fault, []error) {
	faults, errs := e.Examiner.Examine(ctx, devices, fresh)
	holders, err := e.holders.holders()
	for i, d := range devices {
		if errs[i] == nil {
			errs[i] = err
		}
		if len(holders) == 0 {
			continue
		}
		if message := describeChange(holders, d); message != "" {
			// A manager may share one list among the VFs of a PF.
			faults[i] = append(slices.Clip(faults[i]),
				types.Fault{Cause: types.CauseRDMAFilesChanged, Of: types.OfVF, Message: message})
		}
	}
	return faults, errs
}

// describeChange returns "" unless the device's pod holds a file that is not the device's, or another pod holds one
// that is.
func describeChange(holders []holder, d types.Prepared) string {
	present := presentFiles(d.Device, d.Config)
	for _, own := range holders {
		if own.row.DeviceName != d.Device.IfName() {
			continue
		}
		for _, file := range own.Files {
			if !slices.Contains(present.Nodes, file) {
				return problem.Sprintf("its RDMA device files have changed, so %s in the pod's containers can belong to "+
					"another device", file).Fix("recreate the pod")
			}
		}
	}
	if _, file := heldByOther(holders, present); file != "" {
		return errHeld(file).Error()
	}
	return ""
}
