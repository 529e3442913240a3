// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"errors"
	"maps"
	"net/netip"
	"slices"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

const linksOfParent = 2

// runningPod holds a link and usually an address. A pod with an ordinary claim needs no object in the cluster.
type runningPod struct {
	node, parent string
	pod          *corev1.Pod
	claim        *resourceapi.ResourceClaim
	address      *v2alpha1.CiliumNetworkDriverAddress
}

// sliceOf returns the parents of a node.
func sliceOf(node string, links int64, parents ...string) *resourceapi.ResourceSlice {
	slice := &resourceapi.ResourceSlice{ObjectMeta: metav1.ObjectMeta{Name: node}, Spec: resourceapi.ResourceSliceSpec{
		Driver: v2alpha1.DefaultDriverName, NodeName: &node,
		Pool: resourceapi.ResourcePool{Name: node + "/lan", Generation: 1, ResourceSliceCount: 1},
	}}
	one := resource.MustParse("1")
	for _, parent := range parents {
		slice.Spec.Devices = append(slice.Spec.Devices, resourceapi.Device{
			Name: parent, AllowMultipleAllocations: new(true),
			Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
				"deviceManager": {StringValue: new("macvlan")}, "parent": {StringValue: &parent},
			},
			Capacity: map[resourceapi.QualifiedName]resourceapi.DeviceCapacity{"links": {
				Value:         *resource.NewQuantity(links, resource.DecimalSI),
				RequestPolicy: &resourceapi.CapacityRequestPolicy{Default: &one, ValidValues: []resource.Quantity{one}},
			}},
		})
	}
	return slice
}

func (m *model) setNode(name string, exists bool) {
	if m.nodes[name] == exists {
		return
	}
	m.t.Log("node", name, "exists:", exists)
	config := &v2alpha1.CiliumNetworkDriverNodeConfig{ObjectMeta: metav1.ObjectMeta{Name: name}}
	config.Spec.Default()
	objects := []client.Object{&corev1.Node{ObjectMeta: config.ObjectMeta}, config, sliceOf(name, linksOfParent, parentNames...)}
	if !exists {
		m.stopPods(func(p *runningPod) bool { return p.node == name })
		for _, object := range objects {
			m.delete(object)
		}
		delete(m.nodes, name)
		return
	}
	for _, object := range objects {
		m.create(object)
	}
	created := client.MergeFrom(config.DeepCopy()) // The operator annotates the config meanwhile.
	config.Status.Pools = []v2alpha1.DevicePoolStatus{{Name: "rail"}}
	require.NoError(m.t, m.Status().Patch(m.t.Context(), config, created))
	m.nodes[name] = true
}

// taintOf returns a rule that taints all parents of a node.
func taintOf(node string) *resourceapi.DeviceTaintRule {
	return &resourceapi.DeviceTaintRule{ObjectMeta: metav1.ObjectMeta{Name: node}, Spec: resourceapi.DeviceTaintRuleSpec{
		DeviceSelector: &resourceapi.DeviceTaintSelector{Pool: new(node + "/lan")},
		Taint:          resourceapi.DeviceTaint{Key: "example.com/repair", Effect: resourceapi.DeviceTaintEffectNoSchedule},
	}}
}

func (m *model) setTaint(node string, tainted bool) {
	if m.tainted[node] == tainted {
		return
	}
	m.t.Log("node", node, "is tainted:", tainted)
	m.tainted[node] = tainted
	if tainted {
		m.create(taintOf(node))
	} else {
		m.delete(taintOf(node))
	}
}

// startPod starts a pod on a NAD that says Converted, if its node has a free link.
func (m *model) startPod(s *snapshot) {
	usable := slices.DeleteFunc(sortedKeys(m.nads), func(key client.ObjectKey) bool { return !m.saysConverted(s, key) })
	if len(usable) == 0 || len(m.nodes) == 0 {
		return
	}
	key := pick(m, usable...)
	nodes := slices.Sorted(maps.Keys(m.nodes))
	p := &runningPod{node: pick(m, nodes[0], pick(m, nodes...)), parent: m.nads[key].parent}
	switch {
	case pick(m, true, false):
		if !m.bypassScheduler(p, key) {
			m.stop(p)
			return
		}
		require.False(m.t, m.tainted[p.node], "a parent was allocated despite its DeviceTaintRule")
	case m.usedLinks(p.node, p.parent) < linksOfParent:
		m.t.Log("schedule an ordinary claim for", key, "to", p.node)
		p.claim = m.scheduleClaim(m.t, key.Namespace, p.node, p.parent)
	default:
		return
	}
	m.pods = append(m.pods, p)
	require.LessOrEqual(m.t, m.usedLinks(p.node, p.parent), linksOfParent, "a parent was allocated beyond its capacity")
	if n := s.networkOf(key); n != nil && len(n.Spec.Subnets) > 0 {
		m.allocateAddress(p, n)
	}
}

func (m *model) usedLinks(node, parent string) (used int) {
	for _, p := range m.pods {
		if p.node == node && p.claim.Status.Allocation.Devices.Results[0].Device == parent {
			used++
		}
	}
	return used
}

// bypassScheduler creates a pod that names its node, and reports whether the operator has allocated its claim.
func (m *model) bypassScheduler(p *runningPod, nad client.ObjectKey) bool {
	m.t.Log("start a pod for", nad, "on", p.node)
	ctx := m.t.Context()
	template := &resourceapi.ResourceClaimTemplate{}
	m.until(func() error { // The webhook has its own cache.
		m.stop(p)
		p.pod = newPod("pod-"+string(uuid.NewUUID()), nad.Name, 0)
		p.pod.Namespace = nad.Namespace
		p.pod.Spec.NodeName = p.node
		if err := m.Create(ctx, p.pod); err != nil || p.pod.Spec.NodeName == "" {
			return errors.Join(err, errors.New("a pod of a NAD that says Converted is not admitted to its node"))
		}
		return nil
	})
	m.until(func() error {
		return m.Get(ctx, client.ObjectKey{Namespace: nad.Namespace, Name: generatedTemplates(p.pod)[0]}, template)
	})
	p.claim = m.createClaimFrom(m.t, p.pod, template)
	m.until(func() error {
		if err := m.mirror.Get(ctx, client.ObjectKeyFromObject(p.claim), p.claim); err != nil {
			return err
		}
		if p.claim.Status.Allocation == nil && !slices.ContainsFunc(m.events.sorted(), func(e *corev1.Event) bool {
			return e.InvolvedObject.UID == p.pod.UID && e.Reason == reasonAllocationFailed
		}) {
			return errors.New("the operator neither allocates the claim nor reports why")
		}
		return nil
	})
	if p.claim.Status.Allocation == nil {
		return false
	}
	p.parent = p.claim.Status.Allocation.Devices.Results[0].Device
	return true
}

// allocateAddress takes a low address from either half of a /23, so that different networks often want the same one.
func (m *model) allocateAddress(p *runningPod, n *network) {
	cidr := netip.MustParsePrefix(n.Spec.Subnets[0].CIDR)
	bytes := cidr.Addr().As4()
	bytes[2] += pick(m, 0, byte(24-cidr.Bits()))
	addr := netip.AddrFrom4(bytes).Next()
	for slices.ContainsFunc(m.addresses(), func(a *v2alpha1.CiliumNetworkDriverAddress) bool {
		// An agent looks at the addresses of other networks only if the condition tells it to.
		return a.Name == v2alpha1.AddressName(n.Name, addr) || saysConflicting(n) && a.Spec.Address == addr.String()
	}) {
		addr = addr.Next()
	}
	m.t.Log("allocate", addr, "in", n.Name)
	p.address = m.createAddress(m.t, n, addr, p.node)
}

func (m *model) addresses() (all []*v2alpha1.CiliumNetworkDriverAddress) {
	for _, p := range m.pods {
		if p.address != nil {
			all = append(all, p.address)
		}
	}
	return all
}

func (m *model) stopPods(match func(*runningPod) bool) {
	m.pods = slices.DeleteFunc(m.pods, func(p *runningPod) bool {
		if match(p) {
			m.t.Log("stop a pod on", p.node)
			m.stop(p)
		}
		return match(p)
	})
}

func (m *model) stop(p *runningPod) {
	if p.pod != nil {
		m.delete(p.pod)
	}
	if p.claim != nil {
		m.delete(p.claim)
		m.setFinalizers(p.claim)
	}
	if p.address != nil {
		m.delete(p.address)
	}
}
