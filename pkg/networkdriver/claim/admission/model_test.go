// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// TestNetworksAreIndependent changes networks and configs under running pods, and reboots their node. The merge, the
// pools, the slices, admission and the status are real. The device managers and the scheduler are models.
func TestNetworksAreIndependent(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(80) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			m := &model{t: t, random: rand.New(rand.NewPCG(seed, 0)), seen: seen}
			m.write("{}")
			m.reboot()
			for range 40 {
				m.step()
				m.checkVerdicts()
			}
		})
	}
	for _, event := range []string{"returned", "competed", "overtaken", "waited", "remoded", "serves", "fails"} {
		require.Greater(t, seen[event], 20, event)
	}
}

type modelNetwork struct {
	name string
	spec v2alpha1.CiliumNetworkDriverNetworkSpec
}

type modelPod struct {
	network string
	claim   *resourceapi.ResourceClaim
	// isRemoded is true if the pod's own network has changed its mode, after which the pod may not return.
	isRemoded bool
}

func (p modelPod) result() resourceapi.DeviceRequestAllocationResult {
	return p.claim.Status.Allocation.Devices.Results[0]
}

// model is a node with the PF eth1, whose alternative names are uplink and ens1f0, and the NIC eth2.
type model struct {
	t      *testing.T
	random *rand.Rand
	seen   map[string]int
	steps  []string

	// networks has the oldest first.
	networks []*modelNetwork
	pods     []modelPod
	config   v2alpha1.CiliumNetworkDriverNodeConfig

	// A reboot resets these.
	node    *claimtest.Node
	checker *admission.Checker
	merged  *wishes.Merged
	modes   wishes.Modes
	vfs     int32
}

var modelNICs = wishes.NodeFacts{
	NICs: map[string]string{"eth1": "eth1", "uplink": "eth1", "ens1f0": "eth1", "eth2": "eth2"},
	Hardware: map[string]wishes.Hardware{
		"eth1": {PCIAddress: "0000:01:00.0", MaxVFs: 7, VFOffset: 128, VFStride: 2},
	},
}

func (m *model) pick(from ...string) string { return from[m.random.IntN(len(from))] }

func (m *model) log(format string, args ...any) {
	m.steps = append(m.steps, fmt.Sprintf(format, args...))
}

func (m *model) named(name string) *modelNetwork {
	return m.networks[slices.IndexFunc(m.networks, func(n *modelNetwork) bool { return n.name == name })]
}

func (m *model) step() {
	action := m.pick("create", "create", "edit", "delete", "write", "pod", "pod", "pod", "overtake", "stop", "reboot",
		"wait", "wait", "wait", "mount", "mount", "remode", "remode")
	if len(m.networks) == 0 {
		action = "create"
	}
	var n *modelNetwork
	if action == "create" {
		n = &modelNetwork{name: fmt.Sprint("net", len(m.steps))}
		m.networks = append(m.networks, n)
	} else {
		n = m.networks[m.random.IntN(len(m.networks))]
	}
	m.log("%s %s", action, n.name)
	if slices.Contains([]string{"create", "edit", "delete", "write", "overtake", "remode"}, action) {
		m.notePending()
	}
	switch action {
	case "wait":
		if pod, found := m.schedule(n); found && n.suitsItsNIC() {
			m.pods = append(m.pods, pod)
		}
	case "mount":
		for _, pod := range m.pods {
			if pod.claim.Annotations == nil {
				m.prepare(pod)
				m.seen["waited"]++
			}
		}
	case "remode":
		m.remode(n)
	case "create", "edit":
		m.stop(n)
		m.define(n)
	case "delete":
		m.stop(n)
		m.networks = slices.DeleteFunc(m.networks, func(other *modelNetwork) bool { return other == n })
	case "write":
		m.writeAnother()
	case "stop":
		m.stop(n)
	case "reboot":
		m.reboot()
	default:
		m.start(n, action == "overtake")
	}
	m.converge()
}

// notePending does what the agent does before it applies another merge.
func (m *model) notePending() {
	for _, pod := range m.pods {
		if pod.claim.Annotations == nil {
			m.noteReturning(pod)
		}
	}
}

func (m *model) noteReturning(pod modelPod) {
	m.checker.Reservations.NoteWish(pod.network, m.named(pod.network).spec.Wish())
	w := admission.WaitingOf(pod.claim, claimtest.Driver, claimtest.NodeName)
	w.IsReturning = true
	if pod.claim.Annotations != nil { // They stand for the record.
		w.Allocations[0].Stage = wishes.Recorded
	}
	m.checker.Reservations.Await(pod.claim.UID, w)
}

// remode changes the mode of a network under its pods.
func (m *model) remode(n *modelNetwork) {
	parent := n.spec.Device.Macvlan
	if parent == nil {
		return
	}
	parent.Mode = map[string]string{"bridge": "private", "private": "bridge"}[parent.Mode]
	for i, pod := range m.pods {
		if pod.network == n.name {
			m.pods[i].isRemoded = true
			m.seen["remoded"]++
		}
	}
}

// suitsItsNIC is false if the network's pods never start, which checkVerdicts compares with the status.
func (n *modelNetwork) suitsItsNIC() bool {
	return n.spec.Device.SRIOV != nil || n.spec.MTU == 0 && n.spec.VF == nil && n.spec.Vlan == 0
}

func (m *model) define(n *modelNetwork) {
	nic := m.pick("eth1", "eth1", "uplink", "uplink", "eth2", "nope")
	text := fmt.Sprintf("{device: {%s, pool: %q}%s}", m.pick(
		"macvlan: {links: "+m.pick("1", "3")+", mode: "+m.pick("bridge", "bridge", "private")+", ifName: "+nic+"}",
		"ipvlan: {links: 2, ifName: "+nic+"}",
		"sriov: {vfCount: "+m.pick("0", "1", "4")+", ifName: "+nic+"}, publish: "+m.pick(`""`, `""`, "PFs"),
	), m.pick("", "", "first", "second"), m.pick("", "", "", ", mtu: 9000", ", vf: {trust: true}", ", vlan: 7, vlanPriority: 1"))
	m.log("%s", text)
	n.spec = v2alpha1.CiliumNetworkDriverNetworkSpec{}
	require.NoError(m.t, yaml.UnmarshalStrict([]byte(text), &n.spec))
}

// writeAnother writes a pool without restrictions for a NIC, or removes it.
func (m *model) writeAnother() {
	name, nic := m.pick("written", "first"), m.pick("eth1", "uplink")
	m.write(m.pick("{}",
		fmt.Sprintf("pools: [{name: %s, filter: {deviceManagers: [macvlan, ipvlan], parentIfNames: [%s]}}]", name, nic),
		fmt.Sprintf("pools: [{name: %s, filter: {deviceManagers: [sr-iov], pfNames: [%s]}}]", name, nic)))
}

func (m *model) write(text string) {
	m.log("%s", text)
	m.config.Spec = v2alpha1.CiliumNetworkDriverNodeConfigSpec{}
	require.NoError(m.t, yaml.UnmarshalStrict([]byte(text), &m.config.Spec))
	m.config.Spec.Default()
}

// start starts a pod if the scheduler finds a device. If the pod is overtaken, the names change before its Prepare.
func (m *model) start(n *modelNetwork, isOvertaken bool) {
	pod, found := m.schedule(n)
	if !found || !n.suitsItsNIC() {
		return
	}
	if isOvertaken {
		respell := strings.NewReplacer("eth1", "uplink", "uplink", "eth1")
		text, err := yaml.Marshal(n.spec)
		require.NoError(m.t, err)
		n.spec = v2alpha1.CiliumNetworkDriverNetworkSpec{}
		require.NoError(m.t, yaml.Unmarshal([]byte(respell.Replace(string(text))), &n.spec))
		m.writeAnother()
		m.converge()
		m.seen["overtaken"]++
	}
	m.pods = append(m.pods, pod)
	m.prepare(pod)
}

func (m *model) stop(n *modelNetwork) {
	for _, row := range m.node.Rows() {
		if row.Config.Network == n.name {
			m.node.Delete(row.DeviceName)
		}
	}
	for _, pod := range m.pods {
		if pod.network == n.name {
			m.checker.Reservations.End(pod.claim.UID)
		}
	}
	m.pods = slices.DeleteFunc(m.pods, func(p modelPod) bool { return p.network == n.name })
}

// reboot lets new pods compete for the devices before kubelet prepares the old ones.
func (m *model) reboot() {
	m.node = claimtest.NewNode(m.t)
	m.vfs = 0
	m.modes = wishes.ReportedModes(&m.config)
	m.checker = admission.New(claimtest.Complete(m.node, admission.Params{
		Logger: slog.New(slog.DiscardHandler), DB: m.node.DB, Devices: m.node.Devices, Allocations: m.node.Allocations,
		Reservations: &pools.Reservations{}, Node: m, DriverName: claimtest.Driver, NodeName: claimtest.NodeName,
		Sandboxes: m.node.Host, Networks: m, Pools: m, Pool: m.pool, Wishes: func() *wishes.Merged { return m.merged },
		Events: m.node.Host,
	}))
	old := slices.Clone(m.pods)
	for _, pod := range old {
		m.noteReturning(pod)
		if pod.claim.Annotations == nil {
			continue
		}
		if r := pod.result(); pools.IsPFShare(r) { // The restorer takes the VF from the record.
			m.checker.Reservations.Make(pod.claim.Annotations["vf"],
				pools.Reservation{Claim: pod.claim.UID, Pool: strings.TrimPrefix(r.Pool, claimtest.NodeName+"/"), PF: r.Device})
		} else {
			m.checker.Reservations.Make(r.Device,
				pools.Reservation{Claim: pod.claim.UID, Pool: strings.TrimPrefix(r.Pool, claimtest.NodeName+"/")})
		}
	}
	m.converge()
	for _, n := range m.networks {
		if m.random.IntN(2) == 0 {
			before := len(m.pods)
			m.start(n, false)
			m.seen["competed"] += len(m.pods) - before
		}
	}
	for _, pod := range old {
		m.prepare(pod)
		m.seen["returned"]++
	}
}

func (m *model) use() pools.Use {
	waiting, _ := m.checker.Reservations.Waiting()
	reserved, _ := m.checker.Reservations.Get()
	return pools.Use{Prepared: m.node.Rows(), Waiting: waiting, Reserved: reserved}
}

// converge does the work of the operator, the merger and the device managers.
func (m *model) converge() {
	m.config.Wishes = nil
	for _, n := range m.networks {
		if w := n.spec.Wish(); !wishes.Has(&m.config, w) {
			m.config.Wishes = append(m.config.Wishes, *w)
		}
	}
	node := modelNICs.With(m.checker.Reservations.Holds(m.use()))
	node.Modes = m.modes
	m.merged = wishes.Merge(&m.config, node)
	m.modes = m.merged.Modes()
	txn := m.node.DB.WriteTxn(m.node.Devices)
	defer txn.Commit()
	require.NoError(m.t, m.node.Devices.DeleteAll(txn))
	add := func(info device.Info) {
		_, _, err := m.node.Devices.Insert(txn, &tables.DRADevice{Name: info.Name, Manager: info.Manager, Dev: newModelDevice(info)})
		require.NoError(m.t, err)
	}
	all := m.merged.Spec.DeviceManagerConfigs
	if all == nil {
		return
	}
	addParent := func(manager types.DeviceManagerType, listed string, links int32) {
		port := poolfilter.Port{Manager: manager.String(), NIC: listed}
		names := all.HeldNames[port.ParentDevice()]
		if names == nil {
			names = []string{listed}
		}
		for _, port.NIC = range names {
			if nic := modelNICs.NICs[port.NIC]; nic != "" {
				add(modelParent(manager, port.ParentDevice(), nic, int(links)))
			}
		}
	}
	if all.Macvlan != nil {
		for _, p := range all.Macvlan.Parents {
			addParent(types.DeviceManagerTypeMacvlan, p.IfName, p.Links)
		}
	}
	if all.IPvlan != nil {
		for _, p := range all.IPvlan.Parents {
			addParent(types.DeviceManagerTypeIPvlan, p.IfName, p.Links)
		}
	}
	if all.SRIOV == nil {
		return
	}
	for _, pf := range all.SRIOV.Wished {
		isIdle := !slices.ContainsFunc(m.node.Rows(), func(r *tables.DRAAllocation) bool { return r.Manager == types.DeviceManagerTypeSRIOV })
		if modelNICs.NICs[pf.IfName] == "eth1" && isIdle {
			m.vfs = max(m.vfs, pf.VfCount)
		}
	}
	for i := range int(m.vfs) {
		address := fmt.Sprintf("0000:01:%02x.%d", 16+i/4, i%4*2)
		add(device.Info{
			Traits: modelTraits(types.DeviceManagerTypeSRIOV), Name: device.PCIName(address), PCI: device.PCI{Address: address},
			VF: device.VF{PFName: "eth1", PFAltNames: []string{"uplink", "ens1f0"},
				PF: device.PCI{Address: "0000:01:00.0"}, Index: i},
		})
	}
}

func (m *model) devices() []*tables.DRADevice {
	return statedb.Collect(m.node.Devices.All(m.node.DB.ReadTxn()))
}

func (m *model) assignment() pools.Assignment {
	a, _ := pools.Assign(slices.Values(m.devices()), slices.Values(m.node.Rows()), m.merged.Spec.Pools)
	return a
}

// offers returns each published device for the network, with whether the scheduler considers it free.
func (m *model) offers(n *modelNetwork) iter.Seq2[resourceapi.DeviceRequestAllocationResult, bool] {
	configs := m.merged.Spec.Pools
	describer := pools.NewDescriber(claimtest.NodeName)
	use := m.use().WithWaitingReserved(m.assignment(), configs)
	describer.Shares = true
	describer.Wishes = m.merged
	describer.Held = use.PoolsByDevice()
	offered, _ := use.GroupVFs(use.UnderHeldNames(m.assignment(), configs), pools.PublishingPFs(configs))
	resources, _ := describer.Slices(offered, nil, nil)
	return func(yield func(resourceapi.DeviceRequestAllocationResult, bool) bool) {
		for _, pool := range slices.Sorted(maps.Keys(resources.Pools)) {
			for _, d := range resources.Pools[pool].Slices[0].Devices {
				r := resourceapi.DeviceRequestAllocationResult{Request: "net", Driver: claimtest.Driver, Pool: pool, Device: d.Name}
				free := int64(1)
				for _, capacity := range d.Capacity {
					free = capacity.Value.Value()
					r.ShareID = new(kubetypes.UID(fmt.Sprintf("%08x", m.random.Uint32())))
				}
				for _, pod := range m.pods {
					if pod.result().Pool == pool && pod.result().Device == d.Name {
						free--
					}
				}
				if _, isMarked := d.Attributes[resourceapi.QualifiedName(n.spec.Wish().Attribute)]; isMarked && !yield(r, free > 0) {
					return
				}
			}
		}
	}
}

func (m *model) schedule(n *modelNetwork) (_ modelPod, found bool) {
	for result, isFree := range m.offers(n) {
		if !isFree {
			continue
		}
		name := fmt.Sprintf("pod%x", m.random.Uint32())
		claim := &resourceapi.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name, UID: kubetypes.UID(name)}}
		claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: name, UID: claim.UID}}
		claim.Status.Allocation = &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{
			Results: []resourceapi.DeviceRequestAllocationResult{result},
			Config: []resourceapi.DeviceAllocationConfiguration{{
				Source:              resourceapi.AllocationConfigSourceClaim,
				DeviceConfiguration: blueprint.Parameters(claimtest.Driver, fmt.Appendf(nil, `{"network": %q, "podIfName": "net"}`, n.name)),
			}},
		}}
		return modelPod{network: n.name, claim: claim}, true
	}
	return modelPod{}, false
}

func (m *model) prepare(pod modelPod) {
	impatient, cancel := context.WithCancel(m.t.Context())
	cancel()
	var request admission.Request
	var err error
	for range 2 { // kubelet tries again.
		m.checker.AwaitDevices(impatient, pod.claim)
		m.converge()
		request, err = m.checker.Admit(m.t.Context(), pod.claim, nil)
		if err == nil {
			break
		}
	}
	// A network that has lost to a rival in another mode still selects the devices, so its pod waits.
	if err != nil && (pod.claim.Annotations == nil || pod.isRemoded) &&
		m.merged.Of(m.named(pod.network).spec.Wish().Key).Skipped != "" {
		return
	}
	require.NoError(m.t, err, "a pod of %s with %s/%s, after:\n%s", pod.network, pod.result().Pool, pod.result().Device, strings.Join(m.steps, "\n"))
	require.Equal(m.t, pod.result().Pool, request.Result.Devices[0].Pool)
	pod.claim.Annotations = map[string]string{"vf": request.Plan.SetUp[0].DeviceName}
	m.node.Insert(request.Plan.SetUp...)
	request.Done()
	m.checker.Reservations.End(pod.claim.UID)
	m.converge()
}

// checkVerdicts compares the operator's verdict on each network with what happens to a new pod.
func (m *model) checkVerdicts() {
	view := nodestatus.View{Advertised: map[string]int{}}
	for _, pool := range m.merged.Spec.Pools {
		view.Pools = append(view.Pools, pool.PoolName)
	}
	for pool, devices := range m.assignment() {
		view.Advertised[pool] = len(devices)
	}
	view.Allocations = m.node.Rows()
	view.AddWishes(m.merged, m.devices())
	m.config.Status = view.Status()
	node := serving.Of(&m.config)
	for _, n := range m.networks {
		err := errors.New("no device is published")
		if pod, found := m.schedule(n); found {
			var request admission.Request
			request, err = m.checker.Admit(m.t.Context(), pod.claim, nil)
			if err == nil {
				request.Done()
			}
		} else if len(maps.Collect(func(yield func(string, bool) bool) {
			m.offers(n)(func(r resourceapi.DeviceRequestAllocationResult, isFree bool) bool { return yield(r.Device, isFree) })
		})) > 0 {
			continue // All devices are in use.
		}
		_, verdict := node.Network(&n.spec, n.spec.Wish())
		require.Equal(m.t, err == nil, verdict.State == serving.Serves, "%s: the status says %q, and Prepare says %v, after:\n%s",
			n.name, verdict, err, strings.Join(m.steps, "\n"))
		m.seen[map[bool]string{true: "serves", false: "fails"}[err == nil]]++
	}
}

// These methods are the dependencies of admission.

func (m *model) pool(name string) (found v2alpha1.CiliumNetworkDriverDevicePoolConfig) {
	for _, pool := range m.merged.Spec.Pools {
		if pool.PoolName == name {
			found = pool
		}
	}
	return found
}

func (m *model) Of(d *tables.DRADevice, rows iter.Seq[*tables.DRAAllocation]) string {
	return pools.Of(d, rows, m.merged.Spec.Pools)
}

func (m *model) ClaimParameters(name string) (string, bool) {
	return m.pool(name).Claims, m.pool(name).PoolName != ""
}
func (m *model) AllocateOnly(string) bool                                   { return false }
func (m *model) Alive(types.Sandbox) bool                                   { return true }
func (m *model) Validate(d types.Device, config types.DeviceConfig) error   { return d.Validate(config) }
func (m *model) CheckVLANs(context.Context, string, []ipam.VLANQuery) error { return nil }

func (m *model) Resolve(_ context.Context, queries []ipam.Query) ([]*types.Network, error) {
	spec := m.named(queries[0].Network).spec
	network := &types.Network{Wish: spec.Wish(), MTU: int(spec.MTU), VLAN: int(spec.Vlan), VLANPriority: int(spec.VlanPriority)}
	if spec.VF != nil {
		network.VF.Trust = spec.VF.Trust
	}
	return []*types.Network{network}, nil
}

// modelDevice is a device whose behavior follows from its description.
type modelDevice struct {
	*discoverytest.FakeDevice
	info device.Info
}

func newModelDevice(info device.Info) device.Extended {
	return modelDevice{&discoverytest.FakeDevice{Name: info.Name}, info}
}

func (d modelDevice) Info() device.Info                                      { return d.info }
func (d modelDevice) Attrs() types.Attributes                                { return d.info.Attributes() }
func (d modelDevice) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool { return d.info.Match(f) }
func (d modelDevice) Validate(config types.DeviceConfig) error               { return d.info.Validate(config) }

func modelTraits(manager types.DeviceManagerType) device.Traits {
	return device.Traits{
		Manager: manager, Noun: "a model", Parameters: []string{"network", "podIfName", "vlan"},
		IgnoresParentIfNames: !devicekind.Of(manager).HasParent,
	}
}

func modelParent(manager types.DeviceManagerType, name, nic string, links int) device.Info {
	return device.Info{
		Traits: modelTraits(manager), Name: name, KernelIfName: nic, Ports: []string{nic}, MTU: 1500, Shares: links,
		AltNames: map[string][]string{"eth1": {"uplink"}}[nic],
		NewShare: func(share, _ string) device.Extended {
			return newModelDevice(device.Info{Traits: modelTraits(manager), Name: share, ShareOf: name, CheckConfig: checkMTU})
		},
	}
}

func checkMTU(config types.DeviceConfig) error {
	if config.MTU() > 1500 {
		return errors.New("the parent's MTU is too small")
	}
	return nil
}
