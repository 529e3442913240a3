// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device

import (
	"cmp"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/nic/rdma/rdmaname"
	"github.com/cilium/networkdriver/pkg/nic/rdma/rdmaport"
	"github.com/cilium/networkdriver/pkg/problem"
)

// CheckRDMAOnly refuses a configuration that does not fit a device that has an RDMA device but no interface.
func CheckRDMAOnly(name string, cfg types.DeviceConfig) error {
	switch {
	case !cfg.RDMA:
		return problem.Errorf("rdma: %s has no interface, only an RDMA device", name).Fix("set rdma: true")
	case cfg.PodIfName != "" || cfg.InPod() != nil || cfg.KeepAddresses:
		return problem.Errorf("rdma: %s has no interface that could get a name, addresses or a network", name).
			Fix("remove those parameters, or for InfiniBand, load the module ib_ipoib on the node")
	}
	return nil
}

// NeedsExclusiveRDMA reports whether a pool gives pods this RDMA device of a VF or physical NIC only in the kernel's
// exclusive mode. allowedByFlag is the agent's flag --allow-shared-rdma.
func NeedsExclusiveRDMA(d rdma.IBDevice, pool v2alpha1.CiliumNetworkDriverDevicePoolConfig, allowedByFlag bool) bool {
	isAllowed := pool.AllowSharedRDMA || (allowedByFlag && pool.Claims == v2alpha1.ClaimsAny)
	return d.Name != "" && !d.Soft && !isAllowed
}

// SharedModeError says why a pool refuses RDMA in the kernel's shared mode.
func SharedModeError(pool string) error {
	return problem.Errorf("the node shares RDMA devices among all pods, so pool %s refuses claims for RDMA", pool).
		Fix("set allowSharedRDMA: true in the pool, as kubectl ndev create --allow-shared-rdma does; or, to isolate " +
			"the pods, boot the node with the option netns_mode=0 of ib_core, also in its initramfs")
}

// CurrentRDMADevice rereads the RDMA device that a PCI function had at the scan. A hardware device's name can change when
// its driver is rebound, and another function may then get the old name. The result is zero if the device is gone.
func CurrentRDMADevice(sysfs rdma.Sysfs, pciAddr string, scanned rdma.IBDevice) rdma.IBDevice {
	if scanned.Name == "" || scanned.Soft {
		return scanned
	}
	now, _ := sysfs.Of(pciAddr, "")
	return now
}

// UniqueRDMADevice returns the RDMA device of a PCI function whose interface has the name ifName on the host, after it
// has made the device's name unique. Call it before anything addresses the device by name. It returns scanned if the
// claim does not use RDMA, or the device is gone.
func UniqueRDMADevice(host rdmaname.Host, pciAddr, ifName string, scanned rdma.IBDevice, cfg types.DeviceConfig,
) (rdma.IBDevice, error) {
	if !cfg.RDMA {
		return scanned, nil
	}
	before, _ := rdma.Sysfs(host.Sysfs).Of(pciAddr, ifName)
	err := host.MakeUnique(pciAddr, before.Name, before.Soft)
	after, _ := rdma.Sysfs(host.Sysfs).Of(pciAddr, ifName)
	return cmp.Or(after, scanned), err
}

// RDMAPort returns the port that programs use if the claim requests RDMA.
func (i Info) RDMAPort() rdmaport.Port {
	return rdmaport.Port{Device: cmp.Or(i.RDMADevice().Name, i.RDMAName), Number: max(read(i.ReadRDMAPort), 1)}
}

// ReadTrafficClass returns the RoCE traffic class to restore after a claim that sets one, and otherwise 0.
func (i Info) ReadTrafficClass(cfg types.DeviceConfig) (uint8, error) {
	if _, set := cfg.TrafficClass(); !set {
		return 0, nil
	}
	class, err := i.RDMAPort().TrafficClass()
	if err != nil {
		return 0, fmt.Errorf("network: %s sets rdma.trafficClass, which needs a kernel with "+
			"CONFIG_INFINIBAND_ADDR_TRANS_CONFIGFS: %w", cfg.Network, err)
	}
	return class, nil
}

// RestoreTrafficClass restores the result of [Info.ReadTrafficClass], unless the RDMA device or its module is gone.
func (i Info) RestoreTrafficClass(cfg types.DeviceConfig, class uint8) error {
	if _, set := cfg.TrafficClass(); !set || i.RDMADevice().Name == "" {
		return nil
	}
	if err := i.RDMAPort().SetTrafficClass(class); !errors.Is(err, unix.ENODEV) && !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}
