// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package fakecluster generates the API objects of a cluster with network devices, for tests of the tools that display
// them. The objects look like those that agents and the scheduler write, and can be listed and watched.
package fakecluster

import (
	"fmt"
	"slices"
	"sync"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	cachetesting "k8s.io/client-go/tools/cache/testing"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// Source holds the objects of one kind.
type Source struct {
	*cachetesting.FakeControllerSource
}

// IsWatchListSemanticsUnSupported tells reflectors to list.
func (Source) IsWatchListSemanticsUnSupported() bool { return true }

// Cluster is a cluster of nodes with devices.
type Cluster struct {
	Slices, Claims, NodeConfigs, Networks, Nodes Source

	mu     sync.Mutex // guards slices
	slices map[string]*resourceapi.ResourceSlice
}

// New returns a cluster without nodes.
func New() *Cluster {
	source := func() Source { return Source{cachetesting.NewFakeControllerSource()} }
	return &Cluster{
		Slices: source(), Claims: source(), NodeConfigs: source(), Networks: source(), Nodes: source(),
		slices: map[string]*resourceapi.ResourceSlice{},
	}
}

// SlicesOf returns all ResourceSlices, because the fake cluster has only one driver.
func (c *Cluster) SlicesOf(string) cache.ListerWatcher { return c.Slices }

// GroupLabel is the node label that names the rack.
const GroupLabel = "example.com/rack"

// AddNode adds a node whose agent is ready.
func (c *Cluster) AddNode(name, rack string, skipped ...v2alpha1.SkippedDevice) {
	c.Nodes.Add(&metav1.PartialObjectMetadata{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{GroupLabel: rack}}})
	config := &v2alpha1.CiliumNetworkDriverNodeConfig{ObjectMeta: metav1.ObjectMeta{Name: name}}
	config.Status.Conditions = []metav1.Condition{{Type: v2alpha1.ConditionReady, Status: metav1.ConditionTrue, Reason: "Serving"}}
	config.Status.SkippedDevices = skipped
	c.NodeConfigs.Add(config)
}

// StopAgent sets the status that the operator writes when a node's agent is gone.
func (c *Cluster) StopAgent(name string) {
	config := &v2alpha1.CiliumNetworkDriverNodeConfig{ObjectMeta: metav1.ObjectMeta{Name: name}}
	config.Status.Conditions = []metav1.Condition{{Type: v2alpha1.ConditionReady, Status: metav1.ConditionUnknown, Reason: "AgentGone",
		Message: "no agent's pod on the node has been ready for 1m0s"}}
	c.NodeConfigs.Modify(config)
}

// AddVFs publishes a PF's VFs as a pool. VF n is named 0000-BUS-00-n.
func (c *Cluster) AddVFs(node, pool, pf, bus string, count int) {
	text := func(s string) resourceapi.DeviceAttribute { return resourceapi.DeviceAttribute{StringValue: &s} }
	slice := &resourceapi.ResourceSlice{
		ObjectMeta: metav1.ObjectMeta{Name: node + "-" + pool},
		Spec: resourceapi.ResourceSliceSpec{
			Driver: v2alpha1.DefaultDriverName, NodeName: &node,
			Pool: resourceapi.ResourcePool{Name: node + "/" + pool, Generation: 1, ResourceSliceCount: 1},
		},
	}
	for i := range count {
		slice.Spec.Devices = append(slice.Spec.Devices, resourceapi.Device{
			Name: VF(bus, i),
			Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
				"pool": text(pool), "deviceManager": text("sr-iov"), "pfName": text(pf), "kernelIfName": text(fmt.Sprintf("%sv%d", pf, i)),
				"vendor": text("0x8086"), "driver": text("iavf"), "resource.kubernetes.io/pciBusID": text(fmt.Sprintf("0000:%s:00.%d", bus, i)),
			},
		})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slices[slice.Name] = slice
	c.Slices.Add(slice)
}

// VF is the name of a VF.
func VF(bus string, n int) string { return fmt.Sprintf("0000-%s-00-%d", bus, n) }

// Taint marks a device as unhealthy. An empty cause removes the taint.
func (c *Cluster) Taint(node, pool, device, cause string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	slice := c.slices[node+"-"+pool].DeepCopy()
	i := slices.IndexFunc(slice.Spec.Devices, func(d resourceapi.Device) bool { return d.Name == device })
	slice.Spec.Devices[i].Taints = nil
	if cause != "" {
		slice.Spec.Devices[i].Taints = []resourceapi.DeviceTaint{{
			Key: "networkdriver.cilium.io/" + cause, Value: "pf", Effect: resourceapi.DeviceTaintEffectNoSchedule, TimeAdded: &metav1.Time{Time: time.Now()},
		}}
	}
	c.slices[slice.Name] = slice
	c.Slices.Modify(slice)
}

// AddNetwork adds a network that claims can join.
func (c *Cluster) AddNetwork(name string, vlan int32) {
	c.Networks.Add(&v2alpha1.CiliumNetworkDriverNetwork{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v2alpha1.CiliumNetworkDriverNetworkSpec{Vlan: vlan}})
}

// Use describes a pod's use of a device.
type Use struct {
	Namespace, Pod     string
	Node, Pool, Device string
	Network, Address   string
	VLAN               int
	State, Message     string
}

// Claim creates or updates a pod's claim, with the device allocated. If State is set, the claim also gets a device
// status.
func (c *Cluster) Claim(u Use) {
	claim := &resourceapi.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Namespace: u.Namespace, Name: u.Pod + "-net", UID: kubetypes.UID(u.Pod)}}
	claim.Status = resourceapi.ResourceClaimStatus{
		Allocation: &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{Results: []resourceapi.DeviceRequestAllocationResult{{
			Request: "net", Driver: v2alpha1.DefaultDriverName, Pool: u.Node + "/" + u.Pool, Device: u.Device,
		}}}},
		ReservedFor: []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: u.Pod, UID: kubetypes.UID(u.Pod)}},
	}
	if u.State != "" {
		status := metav1.ConditionTrue
		if u.State != "Attached" {
			status = metav1.ConditionFalse
		}
		claim.Status.Devices = []resourceapi.AllocatedDeviceStatus{{
			Driver: v2alpha1.DefaultDriverName, Pool: u.Node + "/" + u.Pool, Device: u.Device,
			Data:        &runtime.RawExtension{Raw: fmt.Appendf(nil, `{"podUID":%q,"config":{"network":%q,"joined":{"vlan":%d}}}`, u.Pod, u.Network, u.VLAN)},
			Conditions:  []metav1.Condition{{Type: "Ready", Status: status, Reason: u.State, Message: u.Message}},
			NetworkData: &resourceapi.NetworkDeviceData{InterfaceName: "net1", HardwareAddress: "02:00:00:00:00:01"},
		}}
		if u.Address != "" {
			claim.Status.Devices[0].NetworkData.IPs = []string{u.Address}
		}
	}
	c.Claims.Modify(claim)
}

// Release deletes the claim of a pod.
func (c *Cluster) Release(namespace, pod string) {
	c.Claims.Delete(&resourceapi.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: pod + "-net", UID: kubetypes.UID(pod)}})
}

// Fill adds nodes with VFs, forty nodes per rack. Every second VF is in use.
func (c *Cluster) Fill(nodes, vfs int) {
	for i := range 8 {
		c.AddNetwork(fmt.Sprintf("tenant-%d", i), int32(1000+i))
	}
	for n := range nodes {
		node := fmt.Sprintf("worker-%04d", n)
		c.AddNode(node, fmt.Sprintf("r%02d", n/40+1))
		c.AddVFs(node, "sriov-pool", "ens1f0", "03", vfs)
		for i := 0; i < vfs; i += 2 {
			t := (n + i) % 8
			c.Claim(Use{
				Namespace: fmt.Sprintf("team-%d", t), Pod: fmt.Sprintf("app-%d-%d", n, i), Node: node, Pool: "sriov-pool", Device: VF("03", i),
				Network: fmt.Sprintf("tenant-%d", t), VLAN: 1000 + t, Address: "192.0.2.7/24", State: "Attached", Message: "interface net1 is in the pod",
			})
		}
	}
}
