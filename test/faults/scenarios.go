// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"slices"
	"time"

	"github.com/cilium/networkdriver/test/lab"
)

// group is a section of the report.
type group struct {
	name, title, description string
}

var groups = []group{
	{"agent", "The agent is killed, stopped or deleted", `Kubelet keeps running during these faults. A single kernel
request moves an interface into the pod, renames it and brings it up. Two witness pods run on the node throughout. The
first five rounds start and delete two more pods, and later rounds one pod with a VF. Rounds that delete the agent's pod
use the Helm chart, without its startup and readiness probes.`},
	{"runtime", "The container runtime and kubelet", ""},
	{"api", "The API server", ""},
	{"objects", "Pods and claims", ""},
	{"nic", "The NIC", "A recreated VF has a new MAC address, which does not count as a failure."},
	{"node", "The node", "A VF has a new MAC address after a reboot, which does not count as a failure."},
	{"load", "Load", ""},
	{"kinds", "Physical NICs and subinterfaces", `These rounds use a physical NIC that keeps its IP addresses, macvlan
subinterfaces in a VLAN on the PF, and ipvlan subinterfaces on a bond. They also compare the addresses and routes of the
NIC, in the pod and on the host, and those of the parents. Each parent has a subinterface of a witness pod.`},
	{"features", "Bonds, leases, bridges, rail prefixes and policy", `These rounds run on the same node, with an operator.
A container under a policy counts as having its device only if its first packet is dropped.`},
	{versions, "Other Kubernetes versions", ""},
}

// versions is the group for rounds that ran with a non-default Kubernetes version.
const versions = "versions"

// allJobs returns every job. churnPods is the number of pods in the single-node churn.
func allJobs(churnPods int) []job {
	return slices.Concat(matrix(), scenarios(churnPods), featureJobs(), kindJobs())
}

// scenarios returns the faults that do not use the crash point matrix.
func scenarios(churnPods int) []job {
	return []job{
		{group: "runtime", fault: "containerd killed", description: "while pods run", rounds: 5, short: 1,
			run: whilePodsRun((*bench).killContainerd)},
		{group: "runtime", fault: "containerd killed", description: "while pods start", rounds: 5,
			run: whilePodsStart((*bench).killContainerd)},
		{group: "runtime", fault: "containerd killed", description: "while pods terminate", rounds: 5,
			run: whilePodsTerminate((*bench).killContainerd)},
		{group: "runtime", fault: "containerd down for 15 s", description: "while pods start", rounds: 3,
			run: whilePodsStart((*bench).containerdDown)},
		{group: "runtime", fault: "containerd restarted with NRI off", description: "while pods start", rounds: 3,
			run: withoutNRI},
		{group: "runtime", fault: "kubelet restarted 20 times", description: "a second pod waits for the claim",
			rounds: 1, run: secondPodWaits(20, (*bench).restartKubelet)},
		{group: "runtime", fault: "kubelet restarted 20 times", description: "while pods run", rounds: 1,
			run: whilePodsRun(func(b *bench, ctx context.Context) error {
				return b.repeat(ctx, 20, b.restartKubelet)
			})},
		{group: "runtime", fault: "kubelet restarted", description: "a second pod waits for the claim", rounds: 3,
			run: secondPodWaits(1, (*bench).restartKubelet)},
		{group: "runtime", fault: "containerd killed", description: "a second pod waits for the claim", rounds: 3,
			run: secondPodWaits(1, (*bench).killContainerd)},
		{group: "runtime", fault: "kubelet restarted", description: "while pods start", rounds: 3,
			run: whilePodsStart((*bench).restartKubelet)},
		{group: "runtime", fault: "kubelet restarted", description: "while pods terminate", rounds: 3,
			run: whilePodsTerminate((*bench).restartKubelet)},
		{group: "runtime", fault: "kubelet's checkpoint lost", description: "while pods run", rounds: 3,
			run: checkpointLost},
		{group: "runtime", fault: "registration directory emptied for 5 min", description: "while pods run", rounds: 1,
			run: registrationEmptied(5 * time.Minute)},
		{group: "runtime", fault: "registration directory emptied for 20 s", description: "while pods run", rounds: 2,
			run: registrationEmptied(20 * time.Second)},
		{group: "runtime", fault: "registration directory full", description: "at the agent's start", rounds: 2,
			run: registrationFull},
		{group: "runtime", fault: "sandbox killed", description: "agent up", rounds: 3,
			run: recreateSandboxes(false, twoPods)},
		{group: "runtime", fault: "sandbox killed", description: "agent down", rounds: 3,
			run: recreateSandboxes(true, twoPods)},
		{group: "runtime", fault: "network namespaces removed before the pods", description: "agent up", rounds: 3,
			run: namespaceGone},
		{group: "runtime", fault: "CDI directory wiped", description: "while pods run", rounds: 3, run: cdiWiped},
		{group: "runtime", fault: "CDI directory full", description: "while pods start", rounds: 3, run: cdiFull},

		{group: "api", fault: "API server and etcd down for 60 s", description: "while pods run", mode: alone,
			rounds: 1, run: apiDown(60*time.Second, false)},
		{group: "api", fault: "API server and etcd down for 60 s", description: "at the agent's start", mode: alone,
			rounds: 1, run: apiDown(60*time.Second, true)},
		{group: "api", fault: "API server down for 10 s", description: "while pods terminate", mode: alone, rounds: 2,
			run: apiDownWhilePodsTerminate},

		{group: "objects", fault: "pods deleted by force", description: "agent up", rounds: 5, short: 1,
			run: forcedDeletion(false, 0, threePods)},
		{group: "objects", fault: "pods deleted by force", description: "agent down", rounds: 5,
			run: forcedDeletion(true, 0, threePods)},
		{group: "objects", fault: "pods deleted", description: "agent down", rounds: 3,
			run: forcedDeletion(true, 1, threePods)},
		{group: "objects", fault: "claims deleted by force", description: "agent up", rounds: 3,
			run: claimsDeleted(false)},
		{group: "objects", fault: "claims deleted by force", description: "agent down", rounds: 3,
			run: claimsDeleted(true)},
		{group: "objects", fault: "claim allocated another device under the same UID", description: "kubelet stopped",
			rounds: 3, run: reallocated},
		{group: "objects", fault: "claim allocated on another node under the same UID", description: "kubelet stopped",
			mode: alone, needsTwoNodes: true, rounds: 3, run: reallocatedElsewhere},
		{group: "objects", fault: "journal and claim status written by a newer version", description: "agent down",
			rounds: 2, run: laterVersion},
		{group: "objects", fault: "two agents", description: "while pods run", rounds: 3, run: twoAgents},

		{group: "objects", fault: "another DRA driver fails for 10 min", description: "pod with two drivers",
			rounds: 1, run: otherFails(10 * time.Minute)},
		{group: "objects", fault: "another DRA driver fails for 30 s", description: "pod with two drivers", rounds: 2,
			run: otherFails(30 * time.Second)},

		{group: "nic", fault: "VF unbound and bound", description: "while a pod runs", rounds: 3, run: rebound},
		{group: "nic", fault: "sriov_numvfs set to 0 and restored", description: "while pods run", rounds: 3,
			run: recreateVFs(false)},
		{group: "nic", fault: "sriov_numvfs set to 0 and restored", description: "agent down", rounds: 3,
			run: recreateVFs(true)},
		{group: "nic", fault: "PF down and up", description: "before pods start", rounds: 3, run: pfDown("before")},
		{group: "nic", fault: "PF down and up", description: "while pods start", rounds: 3, run: pfDown("while")},
		{group: "nic", fault: "PF down and up", description: "between Prepare and sandbox", rounds: 3,
			run: pfDown("between")},
		{group: "nic", fault: "PF down and up", description: "while pods run", rounds: 3, run: pfDown("under")},
		{group: "nic", fault: "PF renamed temporarily", description: "while pods run", rounds: 3, run: pfRenamed},
		{group: "nic", fault: "PF moved to another namespace temporarily", description: "while pods run", rounds: 3,
			run: pfElsewhere},
		{group: "nic", fault: "NIC unplugged and replugged", description: "while pods run", rounds: 2, run: unplugged},

		{group: "node", fault: "journal directory full", description: "while pods start and terminate", rounds: 3,
			run: runFull},
		{group: "node", fault: "kubelet plugin directory full", description: "while pods start", rounds: 2,
			run: kubeletDirFull},
		{group: "node", fault: "CPU limited to 10% for 150 s", description: "pods deleted by force while they start",
			mode: pod, rounds: 3, run: starved},
		{group: "node", fault: "power cut", description: "while pods run", mode: alone, rounds: 2,
			run: rebooted((*lab.Node).Reset, twoVLANs)},
		{group: "node", fault: "PCI addresses shifted by an additional NIC", description: "while pods run",
			mode: alone, rounds: 1, run: pciShifted},
		{group: "node", fault: "reboot", description: "while pods run", mode: alone, rounds: 1,
			run: rebooted((*lab.Node).Reboot, twoVLANs)},

		{group: "load", fault: "100 claims at once", rounds: 1, run: manyClaims(25, 4)},
		{group: "load", fault: "50 idle connections on every port", rounds: 1, run: idleConnections(50)},
		churnJob(churnPods),
		{group: "load", fault: "250 pods with IPAM on two nodes", description: "churn", mode: alone,
			needsTwoNodes: true, rounds: 1, run: addressChurn(200, 50)},
	}
}

// twoPods are the pods that most scenarios use.
var twoPods = []kind{{template: "vf", vlan: firstVLAN, shape: "plain"}, {template: netVF, shape: "sidecar"}}

// threePods adds a pod with a dummy device. twoVLANs are two pods without IP addresses.
var (
	threePods = append(slices.Clone(twoPods), kind{template: "dummy", shape: "plain"})
	twoVLANs  = []kind{{template: "vf", vlan: firstVLAN, shape: "plain"},
		{template: "vf", vlan: firstVLAN + 1, shape: "sidecar"}}
)

// fault records the current time as the time of the fault.
func (b *bench) fault() { b.faultAt = time.Now() }

// recovered records the time to recovery. The rest of the round is not measured.
func (b *bench) recovered() { b.took = time.Since(b.faultAt) }

// started creates pods and waits until they run with their devices.
func (b *bench) started(ctx context.Context, kinds ...kind) ([]string, error) {
	names, err := b.createAll(ctx, kinds...)
	if err != nil {
		return nil, err
	}
	return names, b.running(ctx, names...)
}

// whilePodsRun calls do while two pods run. They must keep running, and a new pod must start.
func whilePodsRun(do func(*bench, context.Context) error) func(context.Context, *bench, int) error {
	return func(ctx context.Context, b *bench, _ int) error {
		names, err := b.started(ctx, twoPods...)
		if err != nil {
			return err
		}
		b.fault()
		if err := do(b, ctx); err != nil {
			return err
		}
		more, err := b.started(ctx, kind{template: "vf", vlan: firstVLAN + 2, shape: "once"})
		if err != nil {
			return err
		}
		if err := b.running(ctx, names...); err != nil {
			return err
		}
		b.recovered()
		return b.delete(ctx, 1, append(names, more...)...)
	}
}

// whilePodsStart calls do just after two pods were created.
func whilePodsStart(do func(*bench, context.Context) error) func(context.Context, *bench, int) error {
	return func(ctx context.Context, b *bench, number int) error {
		names, err := b.createAll(ctx, twoPods...)
		if err != nil {
			return err
		}
		time.Sleep(time.Duration(500+400*(number%5)) * time.Millisecond)
		b.fault()
		if err := do(b, ctx); err != nil {
			return err
		}
		if err := b.running(ctx, names...); err != nil {
			return err
		}
		b.recovered()
		return b.delete(ctx, 1, names...)
	}
}

// whilePodsTerminate calls do while two pods are being deleted.
func whilePodsTerminate(do func(*bench, context.Context) error) func(context.Context, *bench, int) error {
	return func(ctx context.Context, b *bench, number int) error {
		names, err := b.started(ctx, twoPods...)
		if err != nil {
			return err
		}
		if err := b.deleteNow(ctx, 1, names...); err != nil {
			return err
		}
		time.Sleep(time.Duration(800+300*(number%5)) * time.Millisecond)
		b.fault()
		if err := do(b, ctx); err != nil {
			return err
		}
		return b.gone(ctx, names...)
	}
}
