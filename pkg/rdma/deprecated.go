// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package rdma

// Nodes is the former name of [Sysfs.DeviceFiles].
//
// Deprecated: Use [Sysfs.DeviceFiles].
func (s Sysfs) Nodes(d Device, pciAddr string) ([]string, error) { return s.DeviceFiles(d, pciAddr) }
