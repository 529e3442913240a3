// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"context"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/outdated"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/claims/scheduling"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
)

// Snapshot has the objects of many pods. Configs, Networks and Classes are nil if the caller may not read them.
type Snapshot struct {
	Drivers  []string
	Configs  map[string]*v2alpha1.CiliumNetworkDriverNodeConfig
	Networks map[string]*v2alpha1.CiliumNetworkDriverNetwork
	Classes  scheduling.Classes
	Claims   []*resourceapi.ResourceClaim
	Cluster  outdated.Cluster
}

// Screening is what a [Snapshot] shows about one pod.
type Screening struct {
	Pod *corev1.Pod
	// HasDevices is true if all devices of this driver that the pod asks for are in it.
	HasDevices bool
	// Waits is true for a pod that does not run as it should. Only [Diagnose] finds the cause of that.
	Waits bool
	// Findings are those of [Diagnose] for a pod that runs.
	Findings []Finding
}

// MayAskForDevices is false for a pod that [Snapshot.Screen] would ignore, whatever the snapshot has.
func MayAskForDevices(pod *corev1.Pod) bool {
	if pod.Status.Phase == corev1.PodSucceeded || (pod.Status.Phase == corev1.PodFailed && !failedToStart(pod)) {
		return false
	}
	return len(pod.Spec.ResourceClaims) > 0 || pod.Status.ExtendedResourceClaimStatus != nil ||
		len(limitsOf(pod)) > 0 || hasAnnotations(pod)
}

func hasAnnotations(pod *corev1.Pod) bool {
	return pod.Annotations[multus.NetworksAnnotation] != "" || len(podaddress.Parse(pod)) > 0
}

// failedToStart reports whether kubelet has refused a limit, or the runtime a container.
func failedToStart(pod *corev1.Pod) bool {
	return strings.HasPrefix(pod.Status.Reason, "OutOf") || hasRefusedContainer(pod)
}

func hasRefusedContainer(pod *corev1.Pod) bool {
	statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	return slices.ContainsFunc(statuses, func(s corev1.ContainerStatus) bool { return startFailure(s) != "" })
}

// Screen takes the steps of [Diagnose] that concern a running pod, for each pod that asks for this driver's devices. It
// makes no request for a single pod, and reads no event, because what stands against a running pod is state. It reads
// the ResourceSlices once, and only if a pod's device may have a problem.
func (s *Snapshot) Screen(ctx context.Context, read *reader.Reader, pods []*corev1.Pod) ([]Screening, error) {
	claims := make(map[types.NamespacedName]*resourceapi.ResourceClaim, len(s.Claims))
	for _, claim := range s.Claims {
		claims[types.NamespacedName{Namespace: claim.Namespace, Name: claim.Name}] = claim
	}
	var all []*diagnoser
	suspects := sets.New[string]()
	user := caller{isTenant: s.Networks == nil, mayCreatePods: askOnce(ctx, read)}
	for _, pod := range pods {
		t := s.diagnoserOf(pod, claims)
		t.caller = user
		if t.asksForDevices() || hasAnnotations(pod) {
			all = append(all, t)
		}
		if t.mayHaveBadDevice() {
			suspects.Insert(pod.Spec.NodeName)
		}
	}
	published, err := s.readPublished(ctx, read, suspects)
	screenings := make([]Screening, len(all))
	for i, t := range all {
		if err == nil && suspects.Has(t.pod.Spec.NodeName) {
			for j := range t.Claims {
				t.Claims[j].Devices = nil
			}
			t.addDevices(published, true)
		}
		screenings[i] = t.screen(s.Cluster)
	}
	return screenings, err
}

func (s *Snapshot) diagnoserOf(pod *corev1.Pod, claims map[types.NamespacedName]*resourceapi.ResourceClaim) *diagnoser {
	t := newDiagnoser(nil, pod)
	t.drivers = s.Drivers
	t.limits = limitsOf(pod)
	t.configs = s.Configs
	t.configsRead = s.Configs != nil
	t.networks = s.Networks
	t.networksRead = s.Networks != nil
	t.classes = s.Classes
	t.classesRead = s.Classes != nil
	t.describeNode()
	t.listClaims()
	for i, state := range t.Claims {
		if claim := claims[types.NamespacedName{Namespace: pod.Namespace, Name: state.Name}]; claim != nil {
			t.addClaim(&t.Claims[i], claim)
		}
	}
	t.addDevices(nil, false)
	return t
}

// readPublished returns the devices of some nodes.
func (s *Snapshot) readPublished(ctx context.Context, read *reader.Reader, nodes sets.Set[string],
) (map[inventory.Key]inventory.PublishedDevice, error) {
	published := map[inventory.Key]inventory.PublishedDevice{}
	only := ""
	switch len(nodes) {
	case 0:
		return nil, nil
	case 1:
		only = sets.List(nodes)[0]
	}
	for _, driver := range s.Drivers {
		err := read.Slices(ctx, driver, only, func(slice *resourceapi.ResourceSlice) {
			if nodes.Has(ptr.Deref(slice.Spec.NodeName, "")) {
				for _, d := range inventory.PublishedDevices(slice) {
					published[d.Key()] = d
				}
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return published, nil
}

// mayHaveBadDevice reports whether a claim or the node's config has a problem that the slices would explain.
func (t *diagnoser) mayHaveBadDevice() bool {
	for _, d := range t.devices {
		config := t.configs[d.Node]
		if config != nil && (len(d.Problems) > 0 || serving.PoolStatus(config, d.Pool).Devices == 0) {
			return true
		}
	}
	return false
}

// asksForDevices reports whether the pod has or may get a device of this driver, and not only a GPU, for example.
func (t *diagnoser) asksForDevices() bool {
	for range t.devices {
		return true
	}
	return t.lacksAllocation()
}

// lacksAllocation reports whether a limit or a claim that may be for this driver has no devices.
func (t *diagnoser) lacksAllocation() bool {
	return slices.ContainsFunc(t.limits, t.mayBeOurLimit) || slices.ContainsFunc(t.Claims, t.claimLacksAllocation)
}

func (t *diagnoser) claimLacksAllocation(state ClaimState) bool {
	claim := t.claims[state.PodClaim]
	if claim == nil {
		return true
	}
	if allocation := claim.Status.Allocation; allocation != nil {
		return slices.ContainsFunc(allocation.Devices.Results, t.onlyMonitors)
	}
	for _, r := range state.Requests {
		if class, err := t.classes.Get(r.Class); err != nil || t.isOurClass(class) {
			return true
		}
	}
	return false
}

// onlyMonitors reports whether a result of this driver has admin access. The agent refuses it, so the pod waits.
func (t *diagnoser) onlyMonitors(r resourceapi.DeviceRequestAllocationResult) bool {
	return t.isOurs(r.Driver) && ptr.Deref(r.AdminAccess, false)
}

func (t *diagnoser) mayBeOurLimit(l limit) bool {
	if _, ours := l.network(); ours {
		return true
	}
	if t.pod.Spec.NodeName != "" {
		return false // A device plugin provides it.
	}
	if class := t.classes.ForResource(l.resource); class != nil {
		return t.isOurClass(class)
	}
	// Its domain may be misspelled.
	return t.classes.ForResource(v2alpha1.DefaultDriverName+"/"+path.Base(l.resource)) != nil
}

func (t *diagnoser) isOurClass(class *resourceapi.DeviceClass) bool {
	selectors := strings.Join(supply.Expressions(class.Spec.Selectors), " ")
	return supply.NetworkOfClass(class, t.drivers) != "" ||
		slices.ContainsFunc(t.drivers, func(driver string) bool { return strings.Contains(selectors, driver) })
}

func (t *diagnoser) screen(known outdated.Cluster) Screening {
	asks := t.asksForDevices()
	s := Screening{Pod: t.pod, HasDevices: asks && !t.lacksAllocation()}
	for _, d := range t.devices {
		s.HasDevices = s.HasDevices && isReady(d) && d.Use.Pod == t.pod.Name
	}
	hasStarted := t.pod.Status.Phase == corev1.PodRunning && !hasRefusedContainer(t.pod) &&
		t.podCondition(corev1.PodReadyToStartContainers).Status != corev1.ConditionFalse
	s.Waits = asks && (!s.HasDevices || !hasStarted || t.pod.DeletionTimestamp != nil)
	if !asks && !hasStarted {
		return s // Multus may yet serve it.
	}
	if !asks {
		t.checkMultusAnnotation()
	}
	t.describeNetworks(t.namedNetworks(), nil)
	t.compareWithNetworks(known)
	t.checkRunning()
	t.checkStrayAddresses()
	s.Findings = t.Missing
	return s
}
