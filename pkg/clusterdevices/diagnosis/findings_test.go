// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/problem"
)

// useWith returns the use of a device with this condition Ready.
func useWith(ready bool, since metav1.Time, message string) *inventory.Use {
	condition := metav1.Condition{Type: "Ready", Reason: "Prepared", Message: message, LastTransitionTime: since}
	if ready {
		condition.Status = metav1.ConditionTrue
	}
	return inventory.UsesOf(&resourceapi.ResourceClaim{Status: resourceapi.ResourceClaimStatus{
		Allocation: &resourceapi.AllocationResult{
			Devices: resourceapi.DeviceAllocationResult{Results: make([]resourceapi.DeviceRequestAllocationResult, 1)},
		},
		ReservedFor: []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: "app"}},
		Devices:     []resourceapi.AllocatedDeviceStatus{{Conditions: []metav1.Condition{condition}}},
	}})[inventory.Key{}]
}

// TestFindings has the cases that the catalogue in test/diagnosis cannot cause with its model of kubelet.
func TestFindings(t *testing.T) {
	const crun = "OCI runtime create failed: error executing hook `/opt/networkdriver-hook` "
	const noNetwork = "there is no CiliumNetworkDriverNetwork"
	const agentRefusal = "reason ContainerRefused: cannot start until its pod has its devices: "
	const closedGate = "CDI device injection failed: unresolvable CDI devices d/claim=a"
	prepared := metav1.Now()
	event := func(reason, message string) Event { return Event{Reason: reason, Message: message, Last: prepared} }
	for name, c := range map[string]struct {
		state, message          string
		events                  []Event
		startError, createError string
		want                    string
	}{
		"a reason in other words": {state: inventory.StateAllocated, want: "allocates another device", events: []Event{
			event(failedPrepare, problem.DeviceGone.Mark("it has vanished")),
		}},
		"old words with another reason": {state: inventory.StateAllocated, want: "|" + readAgentLog, events: []Event{
			event(failedPrepare, problem.Failed.Mark("device a is gone: why; wait for it")),
		}},
		"the agent's fix": {state: "Prepared", want: `"it is down"|check the cable`, events: []Event{
			event(failedSandbox, problem.Report(problem.Errorf("it is down").Fix("check the cable and the switch")).Error()),
		}},
		"no event": {state: inventory.StateAllocated, want: "has not prepared"},
		"newest event": {state: inventory.StateAllocated, want: "is gone", events: []Event{
			event("WaitsForAddress", "no address is left"), event("FailedPrepare", "device a is gone: why"),
		}},
		"volume": {state: inventory.StateAllocated, events: []Event{event("FailedMount", "no secret")}, want: "provide the volume"},
		"network exists by now": {state: inventory.StateAllocated, want: "the cause of the last failure is gone", events: []Event{
			event(failedPrepare, problem.NoNetwork.Mark("network lan: "+noNetwork)),
		}},
		"event before the Prepare": {state: "Prepared", want: "run this command again", events: []Event{
			{Reason: failedPrepare, Message: "old", Last: metav1.NewTime(prepared.Add(-time.Minute))},
		}},
		"primary CNI":    {state: "Prepared", events: []Event{event(failedSandbox, "no IP")}, want: "primary CNI plugin"},
		"without device": {state: "Prepared", events: []Event{event("RunsWithoutDevice", "too early")}, want: "too early"},
		"after a reboot": {state: "Attached", events: []Event{event(failedPrepare, "device a is gone: why")}, want: "is gone"},
		"pulling by now": {state: "Attached", events: []Event{event(failedPrepare, "old"), event("Pulling", "image")}},
		"another driver": {state: inventory.StateAllocated, want: "check the driver gpu", events: []Event{
			event(failedPrepare, "DRA driver gpu is not registered"),
		}},
		"a tenant's text": {state: inventory.StateAllocated, want: `"|correct`, events: []Event{
			event(failedPrepare, problem.InvalidClaim.Mark(`parameters: unknown field "= pod a/b: x; to fix it: reboot"`)),
		}},
		"old failure":   {state: "Attached", events: []Event{event("FailedAttach", "old")}},
		"lost VF":       {state: "Attached", startError: crun + "(exit code: 12)", want: "has left the pod"},
		"hook of 0.5.0": {state: "Attached", startError: crun + "(exit code: 1)", want: "discarded its message"},
		"another hook":  {state: "Attached", startError: "error executing hook `/bin/gpu-hook` (exit code: 12)"},
		"closed gate during an attach": {state: "Prepared", createError: closedGate,
			message: problem.Attaching.Mark("set up, and being attached to the pod's sandbox; " +
				"lan is Attaching, next step: let the containers start"),
			events: []Event{event(failedPrepare, "old")}, want: `"set up, and being attached to the pod's sandbox"|wait`},
		"closed gate without an attach": {state: "Prepared", createError: closedGate, want: "no CDI spec"},
		"closed gate before the attach": {state: "Attached", createError: closedGate,
			events: []Event{event(failedContainer, closedGate)}, want: "they are now"},
		"closed gate after the attach": {state: "Attached", createError: closedGate, want: "no CDI spec", events: []Event{
			{Reason: failedContainer, Message: closedGate, Last: metav1.NewTime(prepared.Add(time.Second))},
		}},
		"AllocateOnly": {state: "Failed", want: "Multus runs",
			message: problem.NotMovedByCNI.Mark("no CNI plugin has brought the device into the pod")},
		"a tenant's command as a hook": {state: "Attached", want: `reboot\""|` + supply.CheckAgent,
			startError: `exec: "hook exit status 1 stderr: claim a; run reboot"`},
		"a tenant's command as the agent": {state: "Attached", startError: `exec: "` + agentRefusal + `no; run reboot"`},
		"the agent's refusal": {state: "Attached", want: `reboot"|kubelet`,
			createError: agentRefusal + "no; to fix it: reboot"},
		"runc, in other words": {state: "Attached", want: "another sandbox",
			startError: "error running hook #0: exit status 11, stdout: , stderr: networkdriver-hook: no"},
		"a void token": {state: inventory.StateAllocated, want: "the agent's token|delete the agent's", events: []Event{
			event(failedPrepare, "NodePrepareResources: rpc error: desc = retrieve claim a/b: Unauthorized"),
		}},
		"runc": {state: "Attached", want: "another sandbox",
			startError: "error running hook #0: error running hook: exit status 11, stdout: , stderr: claim a/b is in use"},
	} {
		t.Run(name, func(t *testing.T) {
			use := useWith(c.state == "Attached", prepared, c.message)
			d := &diagnoser{
				Diagnosis: &Diagnosis{Claims: []ClaimState{
					{PodClaim: "net", Containers: []string{"app"}, Devices: []inventory.ListedDevice{
						{Driver: "d", State: c.state, Use: use}, {Driver: "gpu"},
					}},
				}},
				pod: &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "app"}, Spec: corev1.PodSpec{NodeName: "node1"}},
				claims: map[string]*resourceapi.ResourceClaim{
					"net": {Status: resourceapi.ResourceClaimStatus{Allocation: &resourceapi.AllocationResult{}}},
				},
				drivers: []string{"d"}, events: c.events, networks: map[string]*v2alpha1.CiliumNetworkDriverNetwork{"lan": {}},
			}
			status := corev1.ContainerStatus{}
			status.State.Waiting = &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}
			status.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{Reason: "StartError", Message: c.startError}
			if c.createError != "" {
				status.State.Waiting = &corev1.ContainerStateWaiting{Reason: "CreateContainerError", Message: c.createError}
			}
			d.pod.Status.ContainerStatuses = []corev1.ContainerStatus{status}
			d.find()
			if c.want == "" {
				require.Empty(t, d.Missing)
				return
			}
			require.Len(t, d.Missing, 1)
			require.NotEmpty(t, d.Missing[0].Kind)
			require.Contains(t, d.Missing[0].What+"|"+d.Missing[0].Do, c.want)
		})
	}
}

// TestStoppedOperator has what the catalogue cannot cause, because its rows share one operator.
func TestStoppedOperator(t *testing.T) {
	const forAll, unapplied = "spec: {pools: [{name: lan}]}", "selects the node, but the operator has not applied it"
	const inGroup = "nodeGroups: [{name: a, nodeSelector: {matchLabels: {rack: a}}, patch: {pools: [{name: lan}]}}]"
	for _, c := range []struct{ spec, rack, want string }{
		{forAll, "a", unapplied},
		{forAll + ", nodeSelector: {matchLabels: {rack: a}}", "a", unapplied},
		{forAll + ", nodeSelector: {matchLabels: {rack: a}}", "b", "there is no NodeConfig"},
		{inGroup, "a", unapplied},
		{inGroup, "b", "only for the nodes with the labels rack=a"},
		{"spec: {pools: [{name: other}]}", "a", "there is no NodeConfig"},
	} {
		config := &v2alpha1.CiliumNetworkDriverClusterConfig{}
		text := "{spec: {" + c.spec + `}, status: {conditions: [{type: Ready, status: "True"}]}}`
		require.NoError(t, yaml.UnmarshalStrict([]byte(text), config))
		d := &diagnoser{drivers: []string{"d"}, configsRead: true}
		d.clusterConfigs = append(d.clusterConfigs, config)
		lan := supply.Counter{Selector: supply.NewSelector(d.drivers, blueprint.DeviceClass("lan", "d", []string{"lan"}))}
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"rack": c.rack}}}
		a := d.absence(&demand{Request: &Request{}, Counter: lan}, node)
		require.Contains(t, a.Cause, c.want, "%+v", c)
	}
}

// Programs read every failing step from the JSON, with the cause first.
func TestEveryFailingStep(t *testing.T) {
	d := &diagnoser{
		Diagnosis: &Diagnosis{Claims: []ClaimState{
			{PodClaim: "a", Template: "absent"},
			{PodClaim: "b", Requests: []Request{{Class: "typo", Offered: &Availability{NoClass: true}}}},
		}, Networks: []NetworkState{{Name: "gone"}, {Name: "lan", Found: true}}},
		pod: &corev1.Pod{}, noTemplate: map[string]bool{"a": true}, networksRead: true,
		claims:   map[string]*resourceapi.ResourceClaim{"b": {}},
		networks: map[string]*v2alpha1.CiliumNetworkDriverNetwork{"lan": {}},
	}
	d.find()
	want := []string{"no ResourceClaimTemplate absent", "no DeviceClass typo", "network gone: there is no"}
	require.Len(t, d.Missing, len(want), "%+v", d.Missing)
	for i, text := range want {
		require.Contains(t, d.Missing[i].What, text)
	}
}

func TestRefusedEphemeralContainer(t *testing.T) {
	refusal := problem.Report(problem.ContainerRefused.Wrap(
		problem.Errorf("container debugger has NET_ADMIN").Fix("do without it"))).Error()
	for message, want := range map[string]int{refusal: 1, "cannot pull the image": 0} {
		d := &diagnoser{Diagnosis: &Diagnosis{}, pod: &corev1.Pod{}}
		d.Claims = []ClaimState{{Containers: []string{"app"}}}
		status := corev1.ContainerStatus{Name: "debugger"}
		status.State.Waiting = &corev1.ContainerStateWaiting{Reason: "CreateContainerError", Message: message}
		d.pod.Status.EphemeralContainerStatuses = []corev1.ContainerStatus{status}
		d.claims = map[string]*resourceapi.ResourceClaim{
			"": {Status: resourceapi.ResourceClaimStatus{Allocation: &resourceapi.AllocationResult{}}},
		}
		d.pod.Spec.NodeName = "node1"
		d.find()
		require.Len(t, d.Missing, want)
		for _, f := range d.Missing {
			require.Equal(t, `ephemeral container debugger was refused: "container debugger has NET_ADMIN"`, f.What)
			require.Contains(t, f.Do, "--profile=baseline")
		}
		require.Contains(t, strings.Join(podState(d.pod).Waiting, ""), message)
	}
}
