// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/dynamic-resource-allocation/deviceattribute"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/devicematch"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicehealth"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/sriov"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	driver, gpuDriver = v2alpha1.DefaultDriverName, "gpu.example.com"
	cpuDriver         = "dra.cpu"
	// manyVFs is the number of VFs of a PF whose config does not set it.
	manyVFs = 64
	gpus    = 8
)

// pool is a configured pool, and the hardware that a node has for it.
type pool struct {
	v2alpha1.CiliumNetworkDriverDevicePoolConfig
	// ports are its PFs or NICs. vfs is the number of VFs of each, or 0 for NICs.
	ports []string
	vfs   int
}

// poolOf imagines a node's hardware for a pool of the spec.
func poolOf(config v2alpha1.CiliumNetworkDriverDevicePoolConfig, spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec) pool {
	p := pool{CiliumNetworkDriverDevicePoolConfig: config}
	f := cmp.Or(config.Filter, &v2alpha1.CiliumNetworkDriverDeviceFilter{})
	p.ports = slices.Concat(f.IfNames, f.ParentIfNames)
	if len(p.ports) > 0 {
		return p
	}
	p.ports = []string{"ens1f0", "ens2f0"}
	p.vfs = manyVFs
	if len(f.DeviceManagers) > 0 && !slices.Contains(f.DeviceManagers, devicekind.SRIOV) {
		p.vfs = 0
	} else if len(f.PfNames) > 0 {
		p.ports = nil
		for _, value := range f.PfNames {
			name, _, _ := devicematch.SplitVFs(value)
			p.ports = append(p.ports, name)
		}
	}
	if m := spec.DeviceManagerConfigs; m != nil && m.SRIOV != nil && len(f.PfNames) > 0 && p.vfs > 0 {
		for _, pf := range m.SRIOV.Ifaces {
			if pf.IfName == p.ports[0] && pf.VfCount > 0 {
				p.vfs = int(pf.VfCount)
			}
		}
	}
	return p
}

// rails returns the pools rail0, rail1 and so on, each with one PF.
func rails(n, vfs int, publish string) (all []pool) {
	for i := range n {
		config := v2alpha1.CiliumNetworkDriverDevicePoolConfig{PoolName: fmt.Sprint("rail", i), Publish: publish}
		all = append(all, pool{config, []string{fmt.Sprintf("ens%df0", i+1)}, vfs})
	}
	return all
}

// root puts two GPUs, and two ports, below each PCIe root. That gives the scheduler more choices than one pair does.
func root(i int) *string { return new(fmt.Sprintf("pci0000:%02x", i/2)) }

// slicesOf returns what the agent's own code publishes for a node on which the named port, if any, has no carrier.
func slicesOf(node string, all []pool, down string) (published []*resourceapi.ResourceSlice) {
	assignment := pools.Assignment{}
	faults := map[string]*tables.DeviceHealth{}
	var configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig
	ports := 0
	for _, p := range all {
		configs = append(configs, p.CiliumNetworkDriverDevicePoolConfig)
		for _, port := range p.ports {
			for _, d := range devicesOf(ports, port, p.vfs) {
				assignment[p.PoolName] = append(assignment[p.PoolName], d)
				if p.PoolName+"/"+port == down {
					fault := tables.DeviceFault{Fault: types.Fault{Cause: types.CauseNoCarrier, Of: types.OfPF}}
					faults[d.Name] = &tables.DeviceHealth{Faults: []tables.DeviceFault{fault}}
				}
			}
			ports++
		}
	}
	offered, healthOf := pools.Use{Faults: faults}.GroupVFs(assignment, pools.PublishingPFs(configs))
	describer := pools.NewDescriber(node)
	describer.Shares = true
	resources, _ := describer.Slices(offered, pools.AttributesOf(configs), func(pool, device string) []resourceapi.DeviceTaint {
		return devicehealth.Taints(healthOf(pool, device), v2alpha1.FaultEffectNoSchedule)
	})
	for _, name := range slices.Sorted(maps.Keys(resources.Pools)) {
		parts := resources.Pools[name].Slices
		for _, part := range parts {
			published = append(published, newSlice(node, len(published), driver, name, len(parts), part.Devices))
		}
	}
	return published
}

// devicesOf returns the VFs of the node's n-th port, or the port itself.
func devicesOf(n int, port string, vfs int) (devices []*tables.DRADevice) {
	if vfs == 0 {
		nic := &discoverytest.FakeDevice{Name: fmt.Sprint("nic", n),
			Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
				"kernelIfName": {StringValue: &port}, "rdma": {BoolValue: new(true)},
				deviceattribute.StandardDeviceAttributePCIeRoot: {StringValue: root(n)},
				deviceattribute.StandardDeviceAttributeNUMANode: {IntValue: new(int64(0))},
			}}
		return []*tables.DRADevice{{Name: nic.Name, Manager: nic.Manager, Dev: nic}}
	}
	for i := range vfs {
		vf := &sriov.VFDevice{
			Addr: fmt.Sprintf("0000:%02x:%02x.%d", n+1, i/8, i%8), KernelIfaceName: fmt.Sprintf("%sv%d", port, i), MTU: 1500,
			MAC: fmt.Sprintf("02:00:00:00:%02x:%02x", n, i), PFName: port, VFID: i, Vendor: "0x15b3", DeviceID: "0x101e",
			Driver: "mlx5_core", PCIeRoot: *root(n), IOMMUGroup: new(int64(n*vfs + i)), NUMANode: new(int64(0)),
			LinkSpeed: 400_000,
		}
		devices = append(devices, &tables.DRADevice{Name: vf.IfName(), Manager: types.DeviceManagerTypeSRIOV, Dev: vf})
	}
	return devices
}

// gpuSlice has so many GPUs of another driver.
func gpuSlice(node string, n int) *resourceapi.ResourceSlice {
	var devices []resourceapi.Device
	for i := range n {
		devices = append(devices, resourceapi.Device{Name: fmt.Sprint("gpu", i),
			Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
				deviceattribute.StandardDeviceAttributePCIeRoot: {StringValue: root(i)},
			}})
	}
	return newSlice(node, 0, gpuDriver, node, 1, devices)
}

// cpuSlice has the CPUs of one NUMA node, as dra-driver-cpu groups them.
func cpuSlice(node string) *resourceapi.ResourceSlice {
	return newSlice(node, 0, cpuDriver, node, 1, []resourceapi.Device{{
		Name: "numa0", AllowMultipleAllocations: new(true),
		Capacity: map[resourceapi.QualifiedName]resourceapi.DeviceCapacity{cpuDriver + "/cpu": {Value: resource.MustParse("8")}},
		Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
			deviceattribute.StandardDeviceAttributeNUMANode: {IntValue: new(int64(0))},
		},
	}})
}

func newSlice(node string, n int, driver, pool string, parts int, devices []resourceapi.Device) *resourceapi.ResourceSlice {
	return &resourceapi.ResourceSlice{
		ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprintf("%s-%s-%d", node, driver, n)},
		Spec: resourceapi.ResourceSliceSpec{
			Driver: driver, NodeName: &node, Devices: devices,
			Pool: resourceapi.ResourcePool{Name: pool, Generation: 1, ResourceSliceCount: int64(parts)},
		},
	}
}
