// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/claims/scheduling"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// railSlice has two VFs of a pool, or their PF.
func railSlice(node, pool string, asPF bool) *resourceapi.ResourceSlice {
	attributes := map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
		"pool": {StringValue: &pool}, "pfName": {StringValue: &pool},
	}
	devices := []resourceapi.Device{{Name: "a", Attributes: attributes}, {Name: "b", Attributes: attributes}}
	if asPF {
		devices = devices[:1]
		devices[0].AllowMultipleAllocations = new(true)
		devices[0].Capacity = map[resourceapi.QualifiedName]resourceapi.DeviceCapacity{
			scheduling.CapacityVFs: {Value: resource.MustParse("2")},
		}
	}
	return &resourceapi.ResourceSlice{Spec: resourceapi.ResourceSliceSpec{
		Driver: "d", NodeName: &node, Pool: resourceapi.ResourcePool{Name: node + "/" + pool}, Devices: devices,
	}}
}

// The catalogue has neither VFs nor an autoscaler, and its rows cannot wait for the scheduler to time out.
func TestLimitsOfScheduler(t *testing.T) {
	const timedOut, failed = "timed out trying to allocate devices", "cannot allocate all claims"
	down := railSlice("node2", "rail1", false)
	for i := range down.Spec.Devices {
		down.Spec.Devices[i].Taints = []resourceapi.DeviceTaint{
			{Key: "networkdriver.cilium.io/no-carrier", Value: "pf", Effect: resourceapi.DeviceTaintEffectNoSchedule},
		}
	}
	healthy := []*resourceapi.ResourceSlice{
		railSlice("node1", "rail0", false), railSlice("node1", "rail1", false), railSlice("node2", "rail0", false),
	}
	pfs := []*resourceapi.ResourceSlice{railSlice("node1", "rail0", true), railSlice("node1", "rail1", true)}
	const lacks = "on node2: it lacks a device of pool rail1: .*\\|set publish: PFs in the pools rail0; .*cordon node2"
	for name, c := range map[string]struct {
		message        string
		slices         []*resourceapi.ResourceSlice
		count, shares  int
		change         func(*diagnoser)
		want, unwanted string
	}{
		"a rail is down":     {message: "node node2: " + timedOut, slices: append(healthy, down), want: lacks},
		"a rail is missing":  {message: "node node2: " + timedOut, slices: healthy, want: lacks},
		"an older scheduler": {message: "1 " + timedOut, slices: healthy, want: lacks},
		"no timeout":         {message: failed, slices: healthy, want: "not scheduled", unwanted: "times out"},
		"two VFs of a PF":    {message: failed, slices: pfs, count: 2, want: "pool rail0 publishes PFs.*one request for each"},
		"a free VF":          {message: failed, slices: pfs, shares: 1, want: "not scheduled", unwanted: "in use"},
		"a full PF":          {message: failed, slices: pfs, shares: 2, want: "all VFs of 1 of 1", unwanted: "preempts|adds no"},
		"a priority": {message: failed, slices: pfs, shares: 2, want: "preempts no pod",
			change: func(d *diagnoser) { d.pod.Spec.Priority = new(int32(1000)) }},
		"the Cluster Autoscaler": {message: failed, slices: pfs, shares: 2, want: "Autoscaler adds no node",
			change: func(d *diagnoser) { d.events = []Event{{Reason: "NotTriggerScaleUp", Message: "1 " + failed}} }},
		"its largest size": {message: failed, slices: pfs, shares: 2, want: "all VFs", unwanted: "adds no",
			change: func(d *diagnoser) { d.events = []Event{{Reason: "NotTriggerScaleUp", Message: "max size reached"}} }},
		"Karpenter": {message: failed, slices: pfs, shares: 2, want: "Karpenter adds no node",
			change: func(d *diagnoser) { d.nodes[0].Labels = map[string]string{"karpenter.sh/nodepool": "a"} }},
	} {
		t.Run(name, func(t *testing.T) {
			d := &diagnoser{
				Diagnosis: &Diagnosis{Claims: []ClaimState{{PodClaim: "net", Containers: []string{"app"}}}},
				pod:       &corev1.Pod{}, drivers: []string{"d"}, claims: map[string]*resourceapi.ResourceClaim{"net": {}},
			}
			d.pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Message: c.message}}
			d.counted = true
			d.nodesRead = true
			for _, node := range []string{"node1", "node2"} {
				d.nodes = append(d.nodes, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: node}})
			}
			taken := supply.NewTaken()
			for range c.shares {
				taken.Add(shareOfPF(""))
			}
			for _, pool := range []string{"rail0", "rail1"} {
				counter := supply.Counter{
					Selector: supply.NewSelector([]string{"d"}, blueprint.DeviceClass(pool, "d", []string{pool})),
					Nodes:    map[string]supply.Stock{},
				}
				for _, slice := range c.slices {
					counter.Add(t.Context(), slice, taken)
				}
				d.demands = append(d.demands,
					&demand{Request: &Request{Name: pool, Count: int64(max(c.count, 1))}, Counter: counter, claim: &d.Claims[0]})
			}
			if c.change != nil {
				c.change(d)
			}
			d.find()
			text := ""
			for _, f := range d.Missing {
				text += f.What + "|" + f.Do + "\n"
			}
			require.Regexp(t, c.want, text)
			if c.unwanted != "" {
				require.NotRegexp(t, c.unwanted, text)
			}
		})
	}
}

// shareOfPF returns a claim with a share of the PF of rail0 on node1, for which the agent has chosen the VF.
func shareOfPF(vf string) *resourceapi.ResourceClaim {
	claim := &resourceapi.ResourceClaim{}
	claim.Status.Allocation = &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{
		Results: []resourceapi.DeviceRequestAllocationResult{
			{Driver: "d", Pool: "node1/rail0", Device: "a", ShareID: new(kubetypes.UID("id"))},
		},
	}}
	claim.Status.Devices = []resourceapi.AllocatedDeviceStatus{{
		Driver: "d", Pool: "node1/rail0", Device: "a", ShareID: new("id"),
		Data: &runtime.RawExtension{Raw: fmt.Appendf(nil, `{"config": {"pfShare": {"vf": %q}}}`, vf)},
	}}
	return claim
}

func TestShareOfPFIsListedAsItsVF(t *testing.T) {
	uses := inventory.UsesOf(shareOfPF("0000-03-10-0"))
	var listed []string
	pf := inventory.PublishedDevices(railSlice("node1", "rail0", true))[0]
	pf.Visit(uses, inventory.SharesOf(uses), func(d inventory.ListedDevice) {
		listed = append(listed, d.Device+" "+d.State)
	})
	require.Equal(t, []string{"0000-03-10-0 " + inventory.StateAllocated, "a " + inventory.StateFree}, listed)
}
