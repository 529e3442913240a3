// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kruntime "k8s.io/apimachinery/pkg/runtime"
	kubetypes "k8s.io/apimachinery/pkg/types"
	resourceapply "k8s.io/client-go/applyconfigurations/resource/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimstatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	driverName    = "networkdriver.cilium.io"
	nodeName      = "node1"
	poolName      = "pool"
	podsNamespace = "default"
)

// apiServer holds the API objects, and simulates the scheduler and the controllers that change them.
type apiServer struct {
	sim    *sim
	pods   map[kubetypes.UID]*pod // the pods whose object exists
	claims map[string]*claim      // by name
	// objectOf has the object of every pod that has existed, for the events of a watch.
	objectOf map[kubetypes.UID]*corev1.Pod
	// published are the devices in the driver's slices.
	published []string
	// vfOfShare has the VF that the agent has chosen for each share of the PF.
	vfOfShare map[string]string
	// addresses holds the Address objects by name, and networks the existing networks.
	addresses map[string]*v2alpha1.CiliumNetworkDriverAddress
	// cached is the stale copy of addresses from the last list request.
	cached   []*v2alpha1.CiliumNetworkDriverAddress
	networks []v2alpha1.CiliumNetworkDriverNetwork
	// away is true while the server is unreachable for everyone. cutOff lists the nodes that cannot reach it.
	away   bool
	cutOff map[string]bool
	// allocations counts the allocations.
	allocations int
}

// pod is a pod's API object and its state on the node.
type pod struct {
	uid    kubetypes.UID
	name   string
	object *corev1.Pod
	claims []*claim
	// bound is set when the pod is scheduled, ending when it is deleted, and ended when kubelet has terminated it.
	bound, ending, ended bool
	// forgotten is the number of the last allocation before the pod was force-deleted, or 0 if it was not.
	forgotten  int
	containers []*container
}

// claim is a claim's API object and the simulation's data about it.
type claim struct {
	api    *apiServer
	name   string
	uid    kubetypes.UID
	object *resourceapi.ResourceClaim // nil once it is gone
	// kind is the kind of device that the claim requests.
	kind string
	// network is the network that the claim joins. It is empty if the claim sets a VLAN.
	network string
	vlan    int
	// driver is the userspace driver to bind. It is empty if the claim uses the kernel interface.
	driver   string
	requests []string
	ofPod    *pod // set for a claim from a template
	// had maps each device that is or was allocated to the claim to the numbers of those allocations.
	had map[string][]int
	// emptied is true if something else cleared the claim's status, which the driver does not notice.
	emptied bool
}

func newAPIServer(s *sim) *apiServer {
	return &apiServer{sim: s, pods: map[kubetypes.UID]*pod{}, claims: map[string]*claim{}, cutOff: map[string]bool{},
		vfOfShare: map[string]string{}, objectOf: map[kubetypes.UID]*corev1.Pod{},
		addresses: map[string]*v2alpha1.CiliumNetworkDriverAddress{}, networks: []v2alpha1.CiliumNetworkDriverNetwork{s.network()}}
}

// newClaim creates a claim with the given number of requests, each with parameters.
func (a *apiServer) newClaim(name string, requests int, of *pod) *claim {
	s := a.sim
	c := &claim{api: a, name: name, uid: kubetypes.UID(s.name("uid-" + name)), vlan: 100 + s.rng.IntN(50), ofPod: of, had: map[string][]int{}}
	c.object = &resourceapi.ResourceClaim{ObjectMeta: metav1.ObjectMeta{
		Namespace: podsNamespace, Name: name, UID: c.uid, CreationTimestamp: metav1.NewTime(time.Now()),
		ResourceVersion: "1",
	}}
	if of != nil {
		controller := true
		c.object.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: of.name, UID: of.uid, Controller: &controller}}
	}
	for i := range requests {
		c.requests = append(c.requests, fmt.Sprintf("net%d", i))
		c.object.Spec.Devices.Requests = append(c.object.Spec.Devices.Requests, resourceapi.DeviceRequest{
			Name: c.requests[i], Exactly: &resourceapi.ExactDeviceRequest{DeviceClassName: "class"},
		})
	}
	a.claims[name] = c
	return c
}

// newPod creates a pod that uses the named claims, if any, and its own claims with the given numbers of requests.
func (a *apiServer) newPod(name string, named []*claim, own ...int) *pod {
	p := &pod{name: name, uid: kubetypes.UID("uid-" + name)}
	p.object = &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: podsNamespace, Name: name, UID: p.uid}}
	p.object.Spec.NodeName = nodeName
	for i, c := range named {
		p.claims = append(p.claims, c)
		p.object.Spec.ResourceClaims = append(p.object.Spec.ResourceClaims, corev1.PodResourceClaim{Name: fmt.Sprint("named", i), ResourceClaimName: &c.name})
	}
	for i, requests := range own {
		c := a.newClaim(fmt.Sprintf("%s-own%d", name, i), requests, p)
		p.claims = append(p.claims, c)
		template := "template"
		ref := fmt.Sprint("own", i)
		c.object.Annotations = map[string]string{resourceapi.PodResourceClaimAnnotation: ref}
		p.object.Spec.ResourceClaims = append(p.object.Spec.ResourceClaims, corev1.PodResourceClaim{Name: ref, ResourceClaimTemplateName: &template})
		p.object.Status.ResourceClaimStatuses = append(p.object.Status.ResourceClaimStatuses,
			corev1.PodResourceClaimStatus{Name: ref, ResourceClaimName: &c.name})
	}
	// One container lists the claims, and another does not.
	p.containers = []*container{{name: "lists", claims: p.claims}, {name: "other"}}
	lists := corev1.Container{Name: "lists"}
	for _, entry := range p.object.Spec.ResourceClaims {
		lists.Resources.Claims = append(lists.Resources.Claims, corev1.ResourceClaim{Name: entry.Name})
	}
	p.object.Spec.Containers = []corev1.Container{lists, {Name: "other"}}
	if !a.sim.restarts(name) {
		p.object.Spec.RestartPolicy = corev1.RestartPolicyNever
	}
	a.pods[p.uid] = p
	a.objectOf[p.uid] = p.object
	return p
}

// delete starts the pod's termination. A forced deletion removes the object at once.
func (a *apiServer) delete(p *pod, force bool) {
	p.ending = true
	if force || !p.bound {
		delete(a.pods, p.uid)
		p.forgotten = a.allocations
		p.ended = p.ended || !p.bound
	}
}

func (a *apiServer) sortedPods() []*pod {
	return slices.SortedFunc(maps.Values(a.pods), func(x, y *pod) int { return cmp.Compare(x.name, y.name) })
}

func (a *apiServer) boundPods() []*pod {
	return slices.DeleteFunc(a.sortedPods(), func(p *pod) bool { return !p.bound })
}

func (a *apiServer) sortedClaims() []*claim {
	return slices.SortedFunc(maps.Values(a.claims), func(x, y *claim) int { return cmp.Compare(x.name, y.name) })
}

// control runs one round of the scheduler and the controllers.
func (a *apiServer) control() {
	for _, c := range a.sortedClaims() {
		c.object.Status.ReservedFor = slices.DeleteFunc(c.object.Status.ReservedFor, func(r resourceapi.ResourceClaimConsumerReference) bool {
			return a.pods[r.UID] == nil
		})
		if len(c.object.Status.ReservedFor) == 0 && c.object.Status.Allocation != nil {
			a.sim.note("  claim %s is deallocated", c.name)
			c.object.Status.Allocation = nil
			c.object.Status.Devices = nil
		}
		if c.ofPod != nil && a.pods[c.ofPod.uid] == nil && c.object.Status.Allocation == nil {
			delete(a.claims, c.name)
			c.object = nil
		}
	}
	for _, p := range a.sortedPods() {
		if !p.bound && !p.ending && a.allocate(p) {
			for _, c := range p.claims {
				c.object.Status.ReservedFor = append(c.object.Status.ReservedFor,
					resourceapi.ResourceClaimConsumerReference{Resource: "pods", Name: p.name, UID: p.uid})
			}
			p.bound = true
			a.sim.note("  pod %s is bound", p.name)
		}
	}
}

// allocate allocates devices to all claims of the pod, or to none.
func (a *apiServer) allocate(p *pod) bool {
	free := a.free()
	a.sim.rng.Shuffle(len(free), func(i, j int) { free[i], free[j] = free[j], free[i] })
	var wanting []*claim
	needed := needs{}
	for _, c := range p.claims {
		if c.object.Status.Allocation == nil {
			wanting = append(wanting, c)
			needed.add(c, len(c.requests))
		}
	}
	if !needed.met(a.sim.kernel, free) {
		return false
	}
	for _, c := range wanting {
		allocation := &resourceapi.AllocationResult{}
		for n, request := range c.requests {
			needed.add(c, -1)
			i := slices.IndexFunc(free, func(device string) bool {
				return c.suits(a.sim.kernel, device) && needed.met(a.sim.kernel, withoutOne(free, device))
			})
			device := free[i]
			free = slices.Delete(free, i, i+1)
			a.allocations++
			result := resourceapi.DeviceRequestAllocationResult{
				Request: request, Driver: driverName, Pool: pools.Name(nodeName, poolOf(device)), Device: device,
			}
			a.share(&result)
			c.had[nameOf(result)] = append(c.had[nameOf(result)], a.allocations)
			allocation.Devices.Results = append(allocation.Devices.Results, result)
			params := fmt.Sprintf(`{"podIfName":"%s","vlan":%d}`, c.ifName(n), c.vlan)
			switch {
			case c.kind == takenNIC:
				continue // it takes no parameters
			case c.kind == physicalNIC:
				params = fmt.Sprintf(`{"podIfName":"%s","keepAddresses":true}`, c.ifName(n))
			case c.kind == bindableNIC && c.driver != "":
				params = fmt.Sprintf(`{"driver":"%s"}`, c.driver)
			case c.driver != "":
				params = fmt.Sprintf(`{"driver":"%s","vlan":%d}`, c.driver, c.vlan)
			case a.sim.isBond(c):
				params = c.bondParameters()
			case c.network != "":
				params = fmt.Sprintf(`{"podIfName":"%s","network":"%s"}`, c.ifName(n), c.network)
			}
			allocation.Devices.Config = append(allocation.Devices.Config, resourceapi.DeviceAllocationConfiguration{
				Source: resourceapi.AllocationConfigSourceClaim, Requests: []string{request},
				DeviceConfiguration: resourceapi.DeviceConfiguration{Opaque: &resourceapi.OpaqueDeviceConfiguration{
					Driver: driverName, Parameters: kruntime.RawExtension{Raw: []byte(params)},
				}},
			})
		}
		c.object.Status.Allocation = allocation
		a.sim.note("  claim %s is allocated %v", c.name, c.devices())
	}
	return true
}

// ifName returns an interface name that is unique among the claims of a pod.
func (c *claim) ifName(request int) string {
	suffix := "n"
	if c.ofPod != nil {
		suffix = c.name[len(c.name)-1:]
	}
	return fmt.Sprintf("lan%s%d", suffix, request)
}

func (c *claim) results() []resourceapi.DeviceRequestAllocationResult {
	if c.object == nil || c.object.Status.Allocation == nil {
		return nil
	}
	return c.object.Status.Allocation.Devices.Results
}

// devices returns the devices that are currently allocated to the claim, with the chosen VF for a share of the PF.
func (c *claim) devices() []string {
	var names []string
	for _, result := range c.results() {
		if !pools.IsPFShare(result) {
			names = append(names, nameOf(result))
		} else if vf := c.api.vfOfShare[nameOf(result)]; vf != "" {
			names = append(names, vf)
		}
	}
	return names
}

func (c *claim) reservedFor(p *pod) bool {
	return c.object != nil && slices.ContainsFunc(c.object.Status.ReservedFor, func(r resourceapi.ResourceClaimConsumerReference) bool { return r.UID == p.uid })
}

// client is a process's connection to the API server.
type client struct {
	sim     *sim
	process *process
	// node is the process's node. It is empty for a process that is always connected.
	node string
	// A patient client waits for an unreachable server until its context ends.
	patient bool
}

func (c client) away() bool { return c.sim.api.away || c.sim.api.cutOff[c.node] }

var (
	errAway = errors.New("connection refused")
	errLost = errors.New("connection reset by peer")
)

// apiLatency is the network delay of a request or a response.
var apiLatency = span{2 * time.Millisecond, 40 * time.Millisecond}

// request runs a request on the server. An injected network failure comes before or after the request takes effect.
func (c client) request(ctx context.Context, what string, work func() error) error {
	s := c.sim
	var err error
	lost := false
	c.patient = c.patient || actorOf(ctx) == "restore" // Its retries have a jitter that no seed controls.
	wait := func() bool { return !c.away() || !c.patient }
	unanswered := s.doUntil(ctx, &call{process: c.process, key: actorOf(ctx) + ": " + what, takes: apiLatency, ready: wait,
		effect: func() {
			switch {
			case c.away():
				err = errAway
			case !c.patient && s.chance(s.faults.apiLost):
				err = errLost
			default:
				err = work()
				lost = !c.patient && s.chance(s.faults.apiLost)
			}
			s.note("  answer: %v, lost: %v", err, lost)
		}})
	if unanswered == nil {
		unanswered = s.doUntil(ctx, &call{process: c.process, key: actorOf(ctx) + ": answer to " + what, takes: apiLatency})
	}
	if unanswered != nil {
		return unanswered
	}
	if lost {
		return errLost
	}
	return err
}

// GetClaim implements [claimstatus.ClaimGetter].
func (c client) GetClaim(ctx context.Context, namespace, name string) (*resourceapi.ResourceClaim, error) {
	var object *resourceapi.ResourceClaim
	err := c.request(ctx, "get claim "+name, func() error {
		present := c.sim.api.claims[name]
		if present == nil {
			return apierrors.NewNotFound(resourceapi.Resource("resourceclaims"), name)
		}
		object = c.sim.asRead(present.object)
		return nil
	})
	return object, err
}

// ApplyClaimStatus implements [claimstatus.ClaimClient].
func (c client) ApplyClaimStatus(ctx context.Context, config *resourceapply.ResourceClaimApplyConfiguration, owner claimstatus.Owner) error {
	raw, err := json.Marshal(config.Status)
	if err != nil {
		return err
	}
	var status resourceapi.ResourceClaimStatus
	if err := json.Unmarshal(raw, &status); err != nil {
		return err
	}
	return c.request(ctx, fmt.Sprintf("apply status of claim %s, %d devices", *config.Name, len(status.Devices)), func() error {
		present := c.sim.api.claims[*config.Name]
		if present == nil {
			return apierrors.NewNotFound(resourceapi.Resource("resourceclaims"), *config.Name)
		}
		if present.uid != *config.UID {
			return apierrors.NewConflict(resourceapi.Resource("resourceclaims"), *config.Name, errors.New("uid mismatch"))
		}
		if c.sim.chance(c.sim.faults.apiLost) {
			return apierrors.NewConflict(resourceapi.Resource("resourceclaims"), *config.Name, errors.New("the object has been modified"))
		}
		// The API server accepts status entries only for allocated devices.
		for _, entry := range status.Devices {
			name := types.ShareName(entry.Device, kubetypes.UID(ptr.Deref(entry.ShareID, "")))
			if !slices.ContainsFunc(present.results(), func(r resourceapi.DeviceRequestAllocationResult) bool { return nameOf(r) == name }) {
				return apierrors.NewInvalid(resourceapi.SchemeGroupVersion.WithKind("ResourceClaim").GroupKind(), *config.Name, nil)
			}
		}
		prefix := pools.Name(owner.Node, "")
		kept := slices.DeleteFunc(present.object.Status.Devices, func(entry resourceapi.AllocatedDeviceStatus) bool {
			return entry.Driver == owner.Driver && strings.HasPrefix(entry.Pool, prefix)
		})
		present.object.Status.Devices = append(kept, status.Devices...)
		present.emptied = false
		return nil
	})
}

// listPods lists the node's pods, trying again until the context ends.
func (c client) listPods(ctx context.Context) ([]*corev1.Pod, error) {
	c.patient = true
	var pods []*corev1.Pod
	err := c.request(ctx, "list pods", func() error {
		for _, p := range c.sim.api.boundPods() {
			pods = append(pods, p.object.DeepCopy())
		}
		return nil
	})
	return pods, err
}
