// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package nodestatus reports the state of the agent to users: in the status of the node's NodeConfig, in Kubernetes
// events, and in metrics.
package nodestatus

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodeconfig"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Reasons of the conditions Ready and Degraded.
const (
	ReasonServing            = "Serving"
	ReasonStarting           = problem.ReasonStarting
	ReasonInvalidConfig      = problem.ReasonInvalidConfig
	ReasonKubernetesVersion  = "UnsupportedKubernetes"
	ReasonLastConfig         = "LastConfig"
	ReasonRestoring          = problem.ReasonRestoring
	ReasonDiscovering        = problem.ReasonDiscovering
	ReasonWaitingForNRI      = problem.ReasonWaitingForNRI
	ReasonRegistering        = problem.ReasonRegistering
	ReasonRegistrationFailed = problem.ReasonRegistrationFailed
	ReasonPublicationFailed  = problem.ReasonPublicationFailed
	ReasonJournalUnwritable  = serving.ReasonJournalUnwritable

	ReasonAsConfigured     = "AsConfigured"
	ReasonInProgress       = problem.ReasonInProgress
	ReasonRestartRequired  = problem.ReasonRestartRequired
	ReasonConfigNotMet     = problem.ReasonConfigNotMet
	ReasonPoolConflict     = problem.ReasonPoolConflict
	ReasonNotRepresentable = "NotRepresentable"
	ReasonDeviceFailed     = "DeviceFailed"
	ReasonForeignMount     = "ForeignMount"
	ReasonGateFailed       = "ContainerGateFailed"
	ReasonGateHolds        = "Resolved"
	ReasonGateNotSeen      = "NotSeen"
	ReasonJobFailed        = "PartFailed"
	ReasonOtherAgent       = "OtherAgent"
	ReasonQuarantined      = "Quarantined"
	ReasonRDMA             = "RDMAUnknown"
)

// Problem is an entry of the status. Its impact comes from the list of the [View] that has it.
type Problem = v2alpha1.Problem

// View is the input from which the node config's status is computed.
type View struct {
	// Generation is the generation of the node config that the view describes.
	Generation int64
	DriverName string
	// NotReady lists the reasons for not serving, with the root cause first.
	NotReady []Problem
	// NoMetadata is the reason why pods get no device metadata files, or nil.
	NoMetadata error
	// Gate is the state of the container gate.
	Gate cdi.State
	// RDMAMode is the node's RDMA network namespace mode: shared or exclusive.
	RDMAMode string
	// Features maps each optional feature to whether the node has it.
	Features map[string]bool
	// Degraded lists the problems that do not stop the driver from serving.
	Degraded []Problem
	// Waiting lists the changes that are under way, and Notices what changes no condition.
	Waiting, Notices []Problem

	Reports     []*discovery.Report
	Allocations []*tables.DRAAllocation
	// Pools lists the names of the configured pools.
	Pools []string
	// PoolMessages explains the pools that are empty or have settings without effect.
	PoolMessages map[string]string
	// WithoutCounters lists the PFs that report no counters for VFs with a userspace driver.
	WithoutCounters []string
	// Advertised counts the devices that each pool publishes.
	Advertised map[string]int
	// Free counts the published devices of each pool that are not prepared.
	Free map[string]int
	// PFs lists the physical functions that each pool's devices come from.
	PFs map[string][]string

	// merged may be nil.
	merged *wishes.Merged
	wishes []v2alpha1.WishStatus
	// nics is keyed by pool, and faults has the cause for each unhealthy device.
	nics   map[string][]v2alpha1.NICStatus
	faults map[string]string
}

// AddFailedJob adds a job of the agent that has failed and is being restarted.
func (v *View) AddFailedJob(job string, err error) {
	v.Degraded = append(v.Degraded, Problem{Reason: ReasonJobFailed,
		Message: fmt.Sprintf("job %s failed and is restarting: %v", job, err)})
}

// AddKubelet adds the state of the registration with kubelet and of the published ResourceSlices.
func (v *View) AddKubelet(k dra.State) {
	switch {
	case k.GaveUp:
		v.NotReady = append(v.NotReady, Problem{Reason: ReasonRegistrationFailed,
			Message: fmt.Sprintf("kubelet has not registered the driver in the configured number of attempts; "+
				"retrying less often: %v", k.RegistrationError)})
	case !k.Registered && k.RegistrationError != nil:
		v.NotReady = append(v.NotReady, Problem{Reason: ReasonRegistering,
			Message: fmt.Sprintf("attempt %d to register with kubelet failed: %v", k.Attempts, k.RegistrationError)})
	case !k.Registered:
		v.NotReady = append(v.NotReady, Problem{Reason: ReasonRegistering, Message: "registering with kubelet"})
	}
	if p := k.PublicationProblem; p != nil {
		v.NotReady = append(v.NotReady, Problem{Reason: ReasonPublicationFailed, Message: p.Message})
	}
	if k.Publication == nil {
		return
	}
	v.PFs = k.Publication.PFs
	v.Advertised = k.Publication.Pools
	v.Free = k.Publication.Free
	for _, c := range k.Publication.Conflicts {
		if c.Prepared {
			v.Degraded = append(v.Degraded, Problem{Reason: ReasonPoolConflict, Pools: c.Pools,
				Message: fmt.Sprintf("device %s is prepared in the pools %v and is not advertised", c.Device, c.Pools)})
		} else {
			v.Degraded = append(v.Degraded, Problem{Reason: ReasonPoolConflict, Pools: c.Pools,
				Message: fmt.Sprintf("device %s matches the pools %v and is in %s", c.Device, c.Pools, c.Pool)})
		}
	}
	for _, o := range k.Publication.Omissions {
		v.Degraded = append(v.Degraded, Problem{Reason: ReasonNotRepresentable, Pools: []string{o.Pool},
			Message: fmt.Sprintf("pool %s, device %q, attribute %q is left out: %s", o.Pool, o.Device, o.Attribute, o.Reason)})
	}
}

// ExplainPools sets PoolMessages from the pools' configuration and the inventory. It does nothing before the first
// publication, because the devices and the API server's features are not known until then.
func (v *View) ExplainPools(configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig, devices []*tables.DRADevice) {
	if v.Advertised == nil {
		return
	}
	node := pools.NodeState{
		Devices: devices, Allocations: v.Allocations, Taints: v.Features[v2alpha1.FeatureDeviceTaints],
		Sharing: v.Features[v2alpha1.FeatureConsumableCapacity], Skipped: map[types.DeviceManagerType][]types.Skipped{},
	}
	for _, r := range v.Reports {
		node.Skipped[r.Manager] = r.Skipped
	}
	v.PoolMessages = pools.Explain(configs, node)
}

// KeepPFs keeps each pool's PFs as the previous agent wrote them in the status, until all devices are known. Otherwise,
// pools that share an L2 segment would appear separate in the meantime.
func (v *View) KeepPFs(before []v2alpha1.DevicePoolStatus) {
	if v.PFs != nil {
		return
	}
	v.PFs = map[string][]string{}
	for _, p := range before {
		if len(p.PFs) > 0 {
			v.PFs[p.Name] = p.PFs
		}
	}
}

// AddWishes reports on each wish and on the NICs of each pool, and keeps a setting that only wishes ask for from making
// the node Degraded. Call it after [View.AddUnhealthyPools].
func (v *View) AddWishes(merged *wishes.Merged, devices []*tables.DRADevice) {
	assignment, _ := pools.Assign(slices.Values(devices), slices.Values(v.Allocations), merged.Spec.Pools)
	v.merged = merged
	v.wishes = assignment.Wishes(merged, v.nicsOf)
	v.nics = map[string][]v2alpha1.NICStatus{}
	for pool, members := range assignment {
		v.nics[pool] = v.nicsOf(members)
	}
}

// nicsOf describes each NIC by its best device, so that a pod's start changes nothing.
func (v *View) nicsOf(devices []*tables.DRADevice) (nics []v2alpha1.NICStatus) {
	hidden := map[string]bool{}
	for _, row := range v.Allocations {
		hidden[row.DeviceName] = row.Config.RDMA || row.Config.Driver != ""
	}
	for _, d := range devices {
		nic := serving.NICOf(d.Manager.String(), d.Dev.Attrs())
		nic.NoRDMA = nic.NoRDMA && !hidden[d.Name] // Such a pod may hide its RDMA device.
		nic.Fault = problem.Truncate(v.faults[d.Name], v2alpha1.MaxReasonLength)
		switch i := slices.IndexFunc(nics, func(n v2alpha1.NICStatus) bool { return n.Manager == nic.Manager && n.Name == nic.Name }); {
		case !devicekind.Of(nic.Manager).HasParent && nic.Manager != devicekind.SRIOV && nic.Manager != devicekind.Netdev:
			return nil // Such a device has no NIC, and only Prepare can judge it.
		case i >= 0:
			nics[i].NoRDMA = nics[i].NoRDMA && nic.NoRDMA
			if nic.Fault == "" {
				nics[i].Fault = ""
			}
		case len(nics) < v2alpha1.MaxPoolPFs:
			nics = append(nics, nic)
		}
	}
	return nics
}

// KeepWishes is like [View.KeepPFs] for the wishes.
func (v *View) KeepWishes(before []v2alpha1.WishStatus) {
	if v.Advertised == nil {
		v.wishes = before
	}
}

// Status makes the node config's status. The writer sorts and bounds its lists.
func (v View) Status() v2alpha1.CiliumNetworkDriverNodeConfigStatus {
	s := v2alpha1.CiliumNetworkDriverNodeConfigStatus{
		ObservedGeneration: v.Generation,
		DriverName:         v.DriverName,
		RDMAMode:           v.RDMAMode,
		AllocatedDevices:   int32(len(v.Allocations)),
		Wishes:             v.wishes,
	}
	features := slices.Sorted(maps.Keys(v.Features))
	s.Features = slices.DeleteFunc(features, func(name string) bool { return !v.Features[name] })
	for _, r := range v.Reports {
		s.Managers = append(s.Managers, v2alpha1.DeviceManagerStatus{
			Manager: r.Manager.String(), Devices: int32(r.Devices), Skipped: int32(len(r.Skipped)),
		})
		s.SkippedDevices = append(s.SkippedDevices, skippedDevices(r)...)
		s.PFs = append(s.PFs, r.PFs...)
	}
	problems := v.problems()
	s.Problems = distinct(problems)
	s.Pools = v.PoolStatus()
	var uses []string
	for _, p := range s.Pools {
		s.Devices += p.Devices
		uses = append(uses, fmt.Sprintf("%s %d/%d", p.Name, p.Free, p.Devices))
	}
	s.PoolUse = problem.Truncate(strings.Join(uses, ", "), maxPoolUse)
	s.WithoutCounters = v.WithoutCounters

	ready := Problem{Reason: ReasonServing,
		Message: fmt.Sprintf("%d devices are published in %d pools", s.Devices, len(v.Advertised))}
	if len(v.NotReady) > 0 {
		ready = v.NotReady[0]
	}
	s.Conditions = []metav1.Condition{
		nodeconfig.Condition(v2alpha1.ConditionReady, len(v.NotReady) == 0, ready.Reason, ready.Message),
		degradedCondition(problems),
		v.gateCondition(),
	}
	return s
}

// gateCondition returns the gate's condition, which is Unknown until a container with a claim has been created.
func (v View) gateCondition() metav1.Condition {
	if err := v.Gate.Problem; err != nil {
		return nodeconfig.Condition(v2alpha1.ConditionContainerGate, false, ReasonGateFailed, err.Error())
	}
	c := nodeconfig.Condition(v2alpha1.ConditionContainerGate, true, ReasonGateHolds, "containers that list a claim start only once its devices are in their pod")
	if !v.Gate.Resolved {
		c.Status = metav1.ConditionUnknown
		c.Reason = ReasonGateNotSeen
		c.Message = "the runtime has not created a container that lists a claim since the agent was started"
	}
	if v.NoMetadata != nil {
		c.Message += "; " + v.NoMetadata.Error()
	}
	return c
}

// maxPoolUse is the API's length limit for status.poolUse.
const maxPoolUse = 1024

// maxDeviceName is the API's length limit for the name of a skipped device.
const maxDeviceName = 63

// skippedDevices lists each skipped device once, because the device is the key of the list in the API.
func skippedDevices(r *discovery.Report) []v2alpha1.SkippedDevice {
	seen := map[string]bool{}
	var list []v2alpha1.SkippedDevice
	for _, d := range r.Skipped {
		name := problem.Truncate(d.Device, maxDeviceName)
		if name == "" || seen[name] {
			continue
		}
		seen[name] = true
		list = append(list, v2alpha1.SkippedDevice{Manager: r.Manager.String(), Device: name, Reason: d.Reason})
	}
	return list
}

// PoolStatus counts the devices of configured pools, and of removed pools that still have devices.
func (v View) PoolStatus() []v2alpha1.DevicePoolStatus {
	counts := map[string]*v2alpha1.DevicePoolStatus{}
	pool := func(name string) *v2alpha1.DevicePoolStatus {
		if counts[name] == nil {
			counts[name] = &v2alpha1.DevicePoolStatus{Name: name}
		}
		return counts[name]
	}
	for _, name := range v.Pools {
		pool(name).Message = v.PoolMessages[name]
	}
	for name, n := range v.Advertised {
		pool(name).Devices = int32(n)
		pool(name).Free = int32(v.Free[name])
	}
	for _, a := range v.Allocations {
		pool(a.Pool).Allocated++
	}
	for name, pfs := range v.PFs {
		pool(name).PFs = pfs
	}
	list := make([]v2alpha1.DevicePoolStatus, 0, len(counts))
	for _, p := range counts {
		p.NICs = v.nics[p.Name]
		list = append(list, *p)
	}
	slices.SortFunc(list, func(a, b v2alpha1.DevicePoolStatus) int { return cmp.Compare(a.Name, b.Name) })
	return list
}
