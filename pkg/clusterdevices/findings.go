// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package clusterdevices

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/netpolicy"
)

// Finding describes a problem and its fix.
type Finding struct {
	// What describes the problem.
	What string `json:"what"`
	// Do describes the fix.
	Do string `json:"do"`
	// See is the documentation page and section with more details.
	See string `json:"see,omitempty"`
}

// Sections of the documentation that findings point to.
const (
	seePending     = "troubleshoot.md#pod-stays-pending"
	seeCreating    = "troubleshoot.md#pod-stays-in-containercreating"
	seePrepare     = "troubleshoot.md#from-prepare-failedpreparedynamicresources"
	seeNoInterface = "troubleshoot.md#pod-runs-but-has-no-interface"
	seeNoDevices   = "troubleshoot.md#no-devices-in-the-slices"
	seeCondition   = "troubleshoot.md#by-condition"
	seeAgent       = "troubleshoot.md#agent-is-not-ready"
	seePolicy      = "network-policy.md#check-the-result"
	seeGate        = "troubleshoot.md#the-container-gate"
	seeHealth      = "troubleshoot.md#a-device-is-unhealthy"
	seeTerminating = "troubleshoot.md#pod-stays-in-terminating"
	seeShared      = "use.md#one-pod-per-claim"
	seeGroup       = "use.md#pod-groups"
	seeNever       = "use.md#never-run-without-the-device"
	seeNetworks    = "networks.md#define-a-network"
)

func (t *diagnoser) missing(see, do, what string, args ...any) {
	t.Missing = append(t.Missing, Finding{What: fmt.Sprintf(what, args...), Do: do, See: see})
}

// find adds the findings, in the order in which a starting pod would run into them.
func (t *diagnoser) find() {
	if len(t.Claims) == 0 {
		t.missing("use.md#3-a-pod", "name a claim or a claim template in spec.resourceClaims, and the claim in a container's resources.claims",
			"the pod requests no device: it has no claim")
		return
	}
	if t.pod.DeletionTimestamp != nil {
		t.missing(seeTerminating, "if this persists, check the events above and the agent's log",
			"the pod is being deleted")
	}
	ours := false
	for i := range t.Claims {
		ours = t.findInClaim(&t.Claims[i]) || ours
	}
	if ours {
		t.findOnNode()
		t.findInNetworks()
	}
}

// findInClaim adds the findings for a claim, and reports whether the claim involves this driver.
func (t *diagnoser) findInClaim(state *ClaimState) bool {
	claim := t.claims[state.PodClaim]
	switch {
	case claim == nil && t.noTemplate[state.PodClaim]:
		t.missing(seePending, "create it in namespace "+t.pod.Namespace+", or delete the pod and correct the name",
			"claim %s: there is no claim template %s", state.PodClaim, state.Template)
		return false
	case claim == nil && state.Name == "":
		t.missing(seePending, "if this persists, check the events and whether a quota or an admission policy refuses the claim",
			"claim %s: Kubernetes has not created it from template %s yet", state.PodClaim, state.Template)
		return false
	case claim == nil:
		t.missing(seePending, "create it in namespace "+t.pod.Namespace, "claim %s: there is no ResourceClaim %s", state.PodClaim, state.Name)
		return false
	}
	if claim.Status.Allocation == nil {
		return t.findUnallocated(state, claim)
	}
	ours := slices.ContainsFunc(state.Devices, func(d Device) bool { return t.isOurs(d.Driver) })
	if !ours {
		return false
	}
	t.findForeignParameters(state)
	if len(state.Containers) == 0 {
		t.missing(seeNever, "list it under resources.claims of the containers that need the device",
			"claim %s: no container lists it, so containers can start without the device", state.PodClaim)
	}
	t.findReservation(state, claim)
	for i := range state.Devices {
		if d := &state.Devices[i]; t.isOurs(d.Driver) {
			t.findInDevice(state, d)
		}
	}
	return true
}

// findUnallocated adds the likely reasons why the scheduler found no devices for a claim.
func (t *diagnoser) findUnallocated(state *ClaimState, claim *resourceapi.ResourceClaim) bool {
	ours := false
	for _, r := range state.Requests {
		o := r.Offered
		of := fmt.Sprintf("claim %s, request %s", state.PodClaim, r.Name)
		switch {
		case o == nil: // The read error is already in Unread.
		case o.NoClass:
			t.missing(seePending, "create it, or correct the name in the claim's template and delete the pod", "%s: there is no DeviceClass %s",
				of, r.Class)
		case o.Error != "":
			t.missing(seePending,
				`correct the selector of the class or claim; test "x" in device.attributes[...] before using an attribute that some devices lack`,
				"%s: a selector failed: %s", of, o.Error)
		case o.All == 0:
			t.missing(seeNoDevices, "check that the nodes have a NodeConfig and are Ready: kubectl get ndnc",
				"%s: no node publishes any device", of)
		case o.Matching == 0:
			t.missing(seePending, "compare the selectors of the class and the claim with the devices: kubectl ndev "+
				"-o wide. If the class is for "+
				"another driver's devices, check that driver",
				"%s: class %s matches none of the network driver's %d devices", of, r.Class, o.All)
		case o.Free == 0:
			ours = true
			t.missing(seePending, "wait for a device to become free, add devices or nodes, or list their users: "+
				"kubectl ndev. To list tainted devices: "+
				"kubectl ndev --unhealthy",
				"%s: none of the %d matching devices is free: %d in use, %d tainted", of, o.Matching, o.InUse,
				o.Tainted)
		case r.Count > int64(o.Free):
			ours = true
			t.missing(seePending, "request fewer devices, add devices or nodes, or list their users: kubectl ndev",
				"%s: it requests %d devices, but only %d matching devices are free", of, r.Count, o.Free)
		default:
			ours = true
			t.missing(seePending, "check the pod's other requirements (nodeSelector, affinity, CPU, memory, several "+
				"devices on one node) in "+
				"the scheduler's message",
				"%s: the scheduler has not allocated any of the %d free matching devices on %d nodes", of, o.Free,
				o.FreeOn)
		}
	}
	return ours
}

// findForeignParameters looks for parameters addressed to a driver that has no device in the claim.
func (t *diagnoser) findForeignParameters(state *ClaimState) {
	// Parameters for a subrequest that the scheduler did not choose are expected to be unused.
	if slices.ContainsFunc(state.Requests, func(r Request) bool { return strings.Contains(r.Name, "/") }) {
		return
	}
	for _, p := range state.Parameters {
		if p.Source != sourceClaim || slices.ContainsFunc(state.Devices, func(d Device) bool { return d.Driver == p.Driver }) {
			continue
		}
		var has []string
		for _, d := range state.Devices {
			if !slices.Contains(has, d.Driver) {
				has = append(has, d.Driver)
			}
		}
		t.missing(seePrepare, "correct the driver name in the claim or its template, and delete the pod: with a "+
			"misspelled name, the VLAN or "+
			"network is not applied",
			"claim %s: its parameters for driver %q are ignored, because its devices belong to %s", state.PodClaim,
			p.Driver,
			strings.Join(has, ", "))
	}
}

// findReservation checks whether another pod or a PodGroup holds the claim's devices.
func (t *diagnoser) findReservation(state *ClaimState, claim *resourceapi.ResourceClaim) {
	if !slices.ContainsFunc(claim.Status.ReservedFor, func(r resourceapi.ResourceClaimConsumerReference) bool { return r.UID == t.pod.UID }) {
		isOther := func(r resourceapi.ResourceClaimConsumerReference) bool { return r.Resource != "pods" }
		other := slices.IndexFunc(claim.Status.ReservedFor, isOther)
		switch {
		case other >= 0:
			t.missing(seeGroup, "remove the claim from the PodGroup's spec.resourceClaims, and reference a "+
				"ResourceClaimTemplate in each "+
				"pod's spec.resourceClaims instead",
				"claim %s: it is reserved for %s %s, and a network device can only be given to one pod", state.PodClaim,
				strings.TrimSuffix(claim.Status.ReservedFor[other].Resource, "s"), claim.Status.ReservedFor[other].Name)
		case t.pod.Status.Phase == corev1.PodPending || t.pod.Status.Phase == corev1.PodRunning:
			t.missing(seeShared, "if this persists, another pod uses the claim: use a ResourceClaimTemplate to give "+
				"each pod its own claim",
				"claim %s: it is not reserved for this pod", state.PodClaim)
		}
		return
	}
	for i := range claim.Status.Devices {
		s := &claim.Status.Devices[i]
		holder := recordOf(s).PodUID
		if !t.isOurs(s.Driver) || holder == "" || holder == string(t.pod.UID) {
			continue
		}
		name := "with UID " + holder
		for _, r := range claim.Status.ReservedFor {
			if string(r.UID) == holder {
				name = r.Name
			}
		}
		t.missing(seeShared, "delete the other pod, give each pod its own claim with a template, or use the "+
			"Recreate strategy: the device is "+
			"reassigned when the other pod has terminated",
			"claim %s: pod %s has device %s, and this pod is waiting for it", state.PodClaim, name, s.Device)
		return
	}
}

func (t *diagnoser) findInDevice(state *ClaimState, d *Device) {
	of := fmt.Sprintf("claim %s, device %s", state.PodClaim, d.Device)
	if d.State == StateAllocated {
		t.findUnprepared(of)
	}
	if d.Use.state == "Prepared" {
		t.missing(seeCreating, "check the pod's events; the pod waits while the agent is down or disconnected from NRI",
			"%s: it is prepared but not in the pod yet", of)
	}
	for _, p := range d.Problems {
		switch {
		case p.Kind == "slice":
			t.missing(seeNoDevices, "check the NIC, and kubectl get ndnc "+d.Node+" -o yaml (conditions, "+
				"skippedDevices)",
				"%s: the node no longer publishes it", of)
		case p.Kind == "taint":
			t.missing(seeHealth, "check the NIC, its cable and its driver on node "+d.Node+"; with effect "+
				"NoSchedule the pod keeps the device, so "+
				"delete the pod to get another one",
				"%s: taint %s", of, p)
		case p.Name == netpolicy.ConditionPolicyEnforced:
			t.missing(seePolicy, "follow the advice in the message", "%s: %s: %s", of, p.Value, p.Message)
		case p.Name == conditionReady:
			t.missing(seeNoInterface, "follow the advice in the message; the agent retries automatically", "%s: %s: %s",
				of, p.Value, p.Message)
		default:
			t.missing(seeHealth, "check the NIC, its cable and its driver on node "+d.Node+"; delete the pod to get "+
				"another device",
				"%s: condition %s: %s", of, p, p.Message)
		}
	}
}

// findUnprepared explains a device that its node has not prepared, by the latest event that gives a cause.
func (t *diagnoser) findUnprepared(of string) {
	const what = "%s: it is allocated, but the node has not prepared it"
	do := "wait for kubelet to start the pod; if it does not, check that kubelet and the driver's agent run " +
		"on node " + t.pod.Spec.NodeName
	waitsFor := ""
	for _, e := range t.Events {
		switch e.Reason {
		case "WaitsForAddress":
			waitsFor = e.Message
		case "FailedPrepareDynamicResources":
			do = "check the FailedPrepareDynamicResources events for the cause; kubelet retries every 60 to 90 seconds"
			if !strings.Contains(e.Message, waitsFor) { // Kubelet repeats the agent's message if the wait fails.
				waitsFor = ""
			}
		}
	}
	if waitsFor == "" {
		t.missing(seePrepare, do, what, of)
		return
	}
	t.missing(seePrepare, "follow the advice in the message, or delete pods that hold addresses: kubectl get ndaddr",
		what+", because the pod waits for an address: %s", of, waitsFor)
}

func (t *diagnoser) findOnNode() {
	node := t.pod.Spec.NodeName
	switch {
	case node == "" || !t.configRead:
		return
	case t.config == nil:
		t.missing(seeNoDevices, "create one, or check why the operator has not: kubectl get ndnc,ndcc",
			"node %s has no NodeConfig, so the driver is disabled there", node)
		return
	}
	for _, c := range t.config.Status.Conditions {
		bad := c.Status != metav1.ConditionTrue
		do, see := "follow the advice in the message; for details: kubectl get ndnc "+node+" -o yaml", seeCondition
		switch c.Type {
		case v2alpha1.ConditionReady:
			see = seeAgent
			do = "the node prepares no claims until it is Ready; check the agent's pod and log"
		case v2alpha1.ConditionContainerGate:
			bad, see = c.Status == metav1.ConditionFalse, seeGate
		default:
			// Degraded, and any unknown condition, indicates a problem when it is True.
			bad = c.Status == metav1.ConditionTrue
		}
		if bad {
			t.missing(see, do, "node %s: %s is %s (%s): %s", node, c.Type, c.Status, c.Reason, c.Message)
		}
	}
	if len(t.config.Status.Conditions) == 0 {
		t.missing(seeAgent, "check that the agent runs on the node",
			"node %s: no agent has reported a status for its NodeConfig", node)
	}
}

func (t *diagnoser) findInNetworks() {
	if !t.networksRead {
		return
	}
	for _, state := range t.Networks {
		n := t.networks[state.Name]
		if n == nil {
			t.missing(seePrepare, "create it, or correct the name: kubectl get ndnet",
				"network %s: there is no CiliumNetworkDriverNetwork of this name", state.Name)
			continue
		}
		if ready := meta.FindStatusCondition(n.Status.Conditions,
			v2alpha1.ConditionReady); ready != nil && ready.Status == metav1.ConditionFalse {
			t.missing(seeCondition, "ask an administrator to fix the network",
				"network %s: claims cannot join it (%s): %s", n.Name,
				ready.Reason, ready.Message)
		}
		t.findMayJoin(n)
		if len(n.Spec.Subnets) > 0 && n.Status.FreeAddresses == 0 && n.Status.UsedAddresses > 0 && len(state.Addresses) == 0 {
			t.missing(seeNetworks, "delete pods that hold addresses, or add a subnet or range: kubectl get ndaddr",
				"network %s: it has no free address; %d are in use", n.Name, n.Status.UsedAddresses)
		}
		for _, a := range state.Addresses {
			if a.PodUID != string(t.pod.UID) && a.State == v2alpha1.AddressInUse {
				t.missing("networks.md#address-reuse", "wait until node "+a.Node+" has released it",
					"network %s: address %s still belongs to a previous pod with this name", n.Name, a.Address)
			}
		}
	}
}

func (t *diagnoser) findMayJoin(n *v2alpha1.CiliumNetworkDriverNetwork) {
	if t.namespace != nil && n.Spec.NamespaceSelector != nil {
		selector, err := metav1.LabelSelectorAsSelector(n.Spec.NamespaceSelector.AsLabelSelector())
		if err == nil && !selector.Matches(labels.Set(t.namespace.Labels)) {
			t.missing(seePrepare, "use another network, or ask an administrator for access to this one",
				"network %s: claims in namespace %s may not join it; its namespaceSelector requires %s", n.Name,
				t.namespace.Name, selector)
		}
	}
	pools := n.Spec.AllowedPools()
	if len(pools) == 0 {
		return
	}
	for _, claim := range t.Claims {
		for _, d := range claim.Devices {
			if t.isOurs(d.Driver) && claim.asksFor(n.Name, d.Use.Request) && !slices.Contains(pools, d.Pool) {
				t.missing(seePrepare, "use a class that selects devices from "+strings.Join(pools,
					", ")+", or add the pool to the network",
					"network %s: device %s is in pool %s, which is not one of the network's pools", n.Name, d.Device,
					d.Pool)
			}
		}
	}
}

// asksFor reports whether the claim's parameters name the network for the given request.
func (c *ClaimState) asksFor(network, request string) bool {
	parent, _, _ := strings.Cut(request, "/")
	return slices.ContainsFunc(c.Parameters, func(p Parameter) bool {
		return networkOf(p) == network &&
			(len(p.Requests) == 0 || slices.Contains(p.Requests, request) || slices.Contains(p.Requests, parent))
	})
}

// networkOf returns the network that the parameters name, or "" if they cannot be decoded.
func networkOf(p Parameter) string {
	var values struct {
		Network string `json:"network"`
	}
	if p.Values == nil || json.Unmarshal(p.Values.Raw, &values) != nil {
		return ""
	}
	return values.Network
}
