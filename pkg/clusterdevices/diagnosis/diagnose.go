// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// diagnoser collects the data for a [Diagnosis].
type diagnoser struct {
	*Diagnosis
	read    *reader.Reader
	pod     *corev1.Pod
	drivers []string
	claims  map[string]*resourceapi.ResourceClaim // Keyed by the claim's name in the pod spec.
	// noTemplate is the set of the pod's claims whose template does not exist.
	noTemplate map[string]bool
	namespace  *corev1.Namespace
	// networks holds the existing networks that the claims name or imply.
	networks     map[string]*v2alpha1.CiliumNetworkDriverNetwork
	networksRead bool
	// outdated has what differs between the pod and those networks.
	outdated []Finding
	// configs has the config of the pod's node, or those of all nodes if the pod is not scheduled.
	configs     map[string]*v2alpha1.CiliumNetworkDriverNodeConfig
	configsRead bool
	// events has all events, oldest first.
	events       []Event
	eventsUnread bool
	// heldByOldPods names the networks on which a former revision of the pod's Deployment has addresses.
	heldByOldPods []string
	// awaited is [problem.NoDHCPServer] or [problem.NoRouter] if the pod waits for such a host.
	awaited problem.Reason
	schedulerView
	caller
}

// Diagnose collects the state of a pod's devices and looks for problems. Data that the caller is not permitted to read
// is omitted and listed in [Diagnosis.Unread].
func Diagnose(ctx context.Context, read *reader.Reader, namespace, name, driver string) (*Diagnosis, error) {
	pod, err := read.Kube.CoreV1().Pods(namespace).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("get pod %s/%s: %w; check its name and its namespace", namespace, name, err)
	}
	if err != nil {
		return nil, reader.Explain(fmt.Sprintf("get pod %s/%s", namespace, name), err)
	}
	t := newDiagnoser(read, pod)
	t.mayCreatePods = askOnce(ctx, read)
	t.readConfigs(ctx, driver)
	if err := t.readClaims(ctx); err != nil {
		return nil, err
	}
	t.readDevices(ctx)
	t.readNetworks(ctx)
	t.readOutdated(ctx)
	t.readEvents(ctx)
	t.readRollout(ctx)
	t.readSupply(ctx)
	if removal := read.Removal(ctx); removal.Cause != "" { // Each other finding would blame an agent that is gone.
		t.missing(Fault, seeRemoval, removal.Fix, "%s", removal.Cause)
	} else {
		t.find()
	}
	t.doubtMistakes()
	t.findNextSteps()
	return t.Diagnosis, nil
}

func newDiagnoser(read *reader.Reader, pod *corev1.Pod) *diagnoser {
	return &diagnoser{
		read: read, pod: pod, claims: map[string]*resourceapi.ResourceClaim{}, noTemplate: map[string]bool{},
		networks: map[string]*v2alpha1.CiliumNetworkDriverNetwork{},
		Diagnosis: &Diagnosis{
			TypeMeta: metav1.TypeMeta{APIVersion: inventory.APIVersion, Kind: "Story"},
			Pod:      podState(pod), Claims: []ClaimState{}, Missing: []Finding{},
		},
	}
}

func (t *diagnoser) isOurs(driver string) bool { return slices.Contains(t.drivers, driver) }

func podState(pod *corev1.Pod) PodState {
	state := PodState{Namespace: pod.Namespace, Name: pod.Name, Node: pod.Spec.NodeName, Phase: string(pod.Status.Phase)}
	if pod.DeletionTimestamp != nil {
		state.Phase = "Terminating"
	}
	if pod.Status.Reason != "" {
		state.Waiting = append(state.Waiting, pod.Status.Reason+": "+pod.Status.Message)
	}
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status != corev1.ConditionTrue {
			state.Waiting = append(state.Waiting, c.Reason+": "+c.Message)
		}
	}
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses,
		pod.Status.EphemeralContainerStatuses) {
		if w := s.State.Waiting; w != nil {
			text := "container " + s.Name + ": " + w.Reason
			if w.Message != "" {
				text += ": " + w.Message
			}
			state.Waiting = append(state.Waiting, text)
		}
	}
	return state
}

// readConfigs also finds the names of the driver, unless the caller has chosen one.
func (t *diagnoser) readConfigs(ctx context.Context, driver string) {
	t.configs = map[string]*v2alpha1.CiliumNetworkDriverNodeConfig{}
	t.drivers = []string{cmp.Or(driver, v2alpha1.DefaultDriverName)}
	err := t.read.NodeConfigs(ctx, t.pod.Spec.NodeName, func(config *v2alpha1.CiliumNetworkDriverNodeConfig) {
		config.ManagedFields = nil
		config.Status.SkippedDevices = nil // These are most of its size.
		t.configs[config.Name] = config
		if name := inventory.DriverOf(config); driver == "" && !t.isOurs(name) {
			t.drivers = append(t.drivers, name)
		}
	})
	t.configsRead = t.wasRead("the driver on the pod's node", err)
	t.isTenant = apierrors.IsForbidden(err)
	t.describeNode()
}

func (t *diagnoser) describeNode() {
	if config := t.configs[t.pod.Spec.NodeName]; config != nil {
		t.Node = &NodeState{Name: config.Name, Driver: inventory.DriverOf(config), Conditions: config.Status.Conditions}
	}
}

// readClaims reads the claims that the pod references, and the claim created for its extended resources.
func (t *diagnoser) readClaims(ctx context.Context) error {
	t.listClaims()
	for i := range t.Claims {
		if err := t.readClaim(ctx, &t.Claims[i]); err != nil {
			return err
		}
	}
	return nil
}

// listClaims adds what the pod itself says about its claims.
func (t *diagnoser) listClaims() {
	names := map[string]string{}
	for _, s := range t.pod.Status.ResourceClaimStatuses {
		if s.ResourceClaimName != nil {
			names[s.Name] = *s.ResourceClaimName
		}
	}
	for _, ref := range t.pod.Spec.ResourceClaims {
		state := ClaimState{PodClaim: ref.Name, Name: names[ref.Name]}
		if ref.ResourceClaimName != nil {
			state.Name = *ref.ResourceClaimName
		}
		if ref.ResourceClaimTemplateName != nil {
			state.Template = *ref.ResourceClaimTemplateName
		}
		for _, c := range slices.Concat(t.pod.Spec.InitContainers, t.pod.Spec.Containers) {
			if slices.ContainsFunc(c.Resources.Claims, func(r corev1.ResourceClaim) bool { return r.Name == ref.Name }) {
				state.Containers = append(state.Containers, c.Name)
			}
		}
		t.Claims = append(t.Claims, state)
	}
	if s := t.pod.Status.ExtendedResourceClaimStatus; s != nil {
		state := ClaimState{PodClaim: limitsClaim, Name: s.ResourceClaimName}
		for _, m := range s.RequestMappings {
			if !slices.Contains(state.Containers, m.ContainerName) {
				state.Containers = append(state.Containers, m.ContainerName)
			}
		}
		t.Claims = append(t.Claims, state)
	}
}

func (t *diagnoser) readClaim(ctx context.Context, state *ClaimState) error {
	if state.Name == "" {
		template, err := t.read.Kube.ResourceV1().ResourceClaimTemplates(t.pod.Namespace).Get(ctx, state.Template, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			t.noTemplate[state.PodClaim] = true
			return nil
		}
		if t.wasRead("claim template "+state.Template, err) {
			state.templateNetworks = networksOf(template)
		}
		return nil
	}
	claim, err := t.read.Kube.ResourceV1().ResourceClaims(t.pod.Namespace).Get(ctx, state.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return reader.Explain("get claim "+state.Name, err)
	}
	advice.Confine(claim)
	t.addClaim(state, claim)
	return nil
}

func (t *diagnoser) addClaim(state *ClaimState, claim *resourceapi.ResourceClaim) {
	t.claims[state.PodClaim] = claim
	for _, r := range claim.Spec.Devices.Requests {
		state.Requests = append(state.Requests, requestsOf(r)...)
	}
	configs := claim.Spec.Devices.Config
	if a := claim.Status.Allocation; a != nil {
		configs = nil
		for _, c := range a.Devices.Config {
			if c.Opaque != nil {
				state.Parameters = append(state.Parameters, parameterOf(sourceOf(c.Source), c.Requests, c.Opaque))
			}
		}
	}
	for _, c := range configs {
		if c.Opaque != nil {
			state.Parameters = append(state.Parameters, parameterOf(sourceClaim, c.Requests, c.Opaque))
		}
	}
	for _, consumer := range claim.Status.ReservedFor {
		if consumer.Resource == "pods" {
			state.ReservedFor = append(state.ReservedFor, consumer.Name)
		}
	}
}

func sourceOf(source resourceapi.AllocationConfigSource) string {
	if source == resourceapi.AllocationConfigSourceClass {
		return sourceClass
	}
	return sourceClaim
}

func parameterOf(source string, requests []string, opaque *resourceapi.OpaqueDeviceConfiguration) Parameter {
	return Parameter{Source: source, Requests: requests, Driver: opaque.Driver, Values: &opaque.Parameters}
}

// requestsOf returns the request, or its subrequests if it has any.
func requestsOf(r resourceapi.DeviceRequest) []Request {
	if r.Exactly != nil {
		return []Request{newRequest(r.Name, r.Exactly.DeviceClassName, r.Exactly.AllocationMode, r.Exactly.Count, r.Exactly.Selectors,
			r.Exactly.Tolerations)}
	}
	var requests []Request
	for _, sub := range r.FirstAvailable {
		requests = append(requests, newRequest(r.Name+"/"+sub.Name, sub.DeviceClassName, sub.AllocationMode, sub.Count, sub.Selectors,
			sub.Tolerations))
	}
	return requests
}

func newRequest(name, class string, mode resourceapi.DeviceAllocationMode, count int64, selectors []resourceapi.DeviceSelector,
	tolerations []resourceapi.DeviceToleration,
) Request {
	r := Request{Name: name, Class: class, Count: max(count, 1), tolerations: tolerations}
	if mode == resourceapi.DeviceAllocationModeAll {
		r.Count = 0
	}
	r.Selectors = supply.Expressions(selectors)
	return r
}

// readDevices adds the ResourceSlice data to the allocated devices.
func (t *diagnoser) readDevices(ctx context.Context) {
	published := map[inventory.Key]inventory.PublishedDevice{}
	nodes := map[string]bool{}
	for _, claim := range t.claims {
		for k := range inventory.UsesOf(claim) {
			if t.isOurs(k.Driver) {
				nodes[k.Node()] = true
			}
		}
	}
	slicesRead := true
	for node := range nodes {
		for _, driver := range t.drivers {
			err := t.read.Slices(ctx, driver, node, func(slice *resourceapi.ResourceSlice) {
				for _, o := range inventory.PublishedDevices(slice) {
					published[o.Key()] = o
				}
			})
			if err != nil {
				slicesRead = false
				t.wasRead("the node's published devices and their health", err)
			}
		}
	}
	t.addDevices(published, slicesRead)
}

// addDevices adds the allocated devices. Only with slicesRead does a device that published lacks count as unpublished.
func (t *diagnoser) addDevices(published map[inventory.Key]inventory.PublishedDevice, slicesRead bool) {
	for i := range t.Claims {
		state := &t.Claims[i]
		claim := t.claims[state.PodClaim]
		if claim == nil {
			continue
		}
		uses := inventory.UsesOf(claim)
		for _, k := range slices.SortedFunc(maps.Keys(uses), func(a, b inventory.Key) int {
			return cmp.Or(cmp.Compare(uses[a].Request, uses[b].Request), cmp.Compare(a.Device, b.Device), cmp.Compare(a.Pool, b.Pool))
		}) {
			if _, found := published[k.Whole()]; !found && slicesRead && t.isOurs(k.Driver) {
				state.Devices = append(state.Devices, inventory.Unpublished(k, uses[k]))
			} else {
				state.Devices = append(state.Devices, inventory.Allocated(k, uses[k], published))
			}
		}
	}
}

// namedNetworks returns the set of the networks in the claims' parameters.
func (t *diagnoser) namedNetworks() map[string]bool {
	names := map[string]bool{}
	for _, claim := range t.Claims {
		for _, p := range claim.Parameters {
			config := &resourceapi.OpaqueDeviceConfiguration{Driver: p.Driver, Parameters: *p.Values}
			if name := supply.NetworkIn(config, t.drivers); name != "" {
				names[name] = true
			}
		}
	}
	return names
}

func (t *diagnoser) readNetworks(ctx context.Context) {
	names := t.namedNetworks()
	implied := t.impliedNetworks()
	if len(names)+len(implied) == 0 {
		return
	}
	all := slices.AppendSeq(implied, maps.Keys(names))
	slices.Sort(all)
	var err error
	for _, name := range slices.Compact(all) {
		var n *v2alpha1.CiliumNetworkDriverNetwork
		if name == "" {
			continue
		}
		n, err = t.read.Network(ctx, name)
		if err != nil {
			break
		} else if n != nil {
			t.networks[name] = n
		}
	}
	t.networksRead = t.wasRead("the networks that the claims name", err)
	namespace, err := t.read.Kube.CoreV1().Namespaces().Get(ctx, t.pod.Namespace, metav1.GetOptions{})
	t.wasRead("the labels of the pod's namespace", err)
	if err == nil {
		t.namespace = namespace
	}
	held := map[string][]HeldAddress{}
	if t.pod.Spec.NodeName != "" {
		err := t.read.Addresses(ctx, t.pod.Spec.NodeName, func(a *v2alpha1.CiliumNetworkDriverAddress) {
			if a.Spec.Namespace == t.pod.Namespace && a.Spec.Pod.Name == t.pod.Name {
				held[a.Spec.Network] = append(held[a.Spec.Network], HeldAddress{a.Spec.Address, a.Spec.State, a.Spec.Node, a.Spec.Pod.UID})
			}
		})
		t.wasRead("the addresses of the node's devices", err)
	}
	t.describeNetworks(names, held)
}

func (t *diagnoser) describeNetworks(names map[string]bool, held map[string][]HeldAddress) {
	for _, name := range slices.Sorted(maps.Keys(names)) {
		state := NetworkState{Name: name, Addresses: held[name], Unread: !t.networksRead}
		if n := t.networks[name]; n != nil {
			state.Found = true
			state.VLAN = n.Spec.Vlan
			state.Pools = n.Spec.AllowedPools()
			if config := t.configs[t.pod.Spec.NodeName]; config != nil && n.Spec.Device != nil {
				state.Pools = []string{serving.WishOf(config, n.Spec.Wish()).Pool}
			}
			state.Used = n.Status.UsedAddresses
			state.Free = n.Status.FreeAddresses
			state.Conditions = n.Status.Conditions
			state.FreeByFamily = n.Status.Free
			state.DHCP = n.Spec.DHCP != nil
		}
		t.Networks = append(t.Networks, state)
	}
}

// readEvents reads the events of the pod and its claims.
func (t *diagnoser) readEvents(ctx context.Context) {
	subjects := map[kubetypes.UID]string{t.pod.UID: "pod"}
	for _, claim := range t.claims {
		subjects[claim.UID] = "claim " + claim.Name
	}
	var events []Event
	for uid, object := range subjects {
		err := t.read.Events(ctx, t.pod.Namespace, uid, func(e *corev1.Event) { events = append(events, eventOf(e, object)) })
		t.eventsUnread = !t.wasRead("events", err)
		if t.eventsUnread {
			break
		}
	}
	t.setEvents(events)
}

func (t *diagnoser) setEvents(events []Event) {
	slices.SortFunc(events, func(a, b Event) int {
		return cmp.Or(a.Last.Compare(b.Last.Time), cmp.Compare(a.Object, b.Object), cmp.Compare(a.Message, b.Message))
	})
	t.events = events
	t.Events = events[max(0, len(events)-maxEvents):]
}

func eventOf(e *corev1.Event, object string) Event {
	event := Event{
		Last: e.LastTimestamp, Type: e.Type, Object: object, Reason: e.Reason, From: cmp.Or(e.Source.Component, e.ReportingController),
		Count: max(e.Count, 1), Message: e.Message,
	}
	if e.Series != nil {
		event.Count = e.Series.Count
		event.Last = metav1.NewTime(e.Series.LastObservedTime.Time)
	}
	if event.Last.IsZero() {
		event.Last = metav1.NewTime(e.EventTime.Time)
	}
	if event.Last.IsZero() {
		event.Last = e.CreationTimestamp
	}
	return event
}
