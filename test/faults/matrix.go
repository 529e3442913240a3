// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/test/deploy"
)

// The faults that can be injected at a crash point.
const (
	kill   = "KILL"
	stop   = "SIGSTOP"
	remove = "pod deleted"
	// stall lasts longer than every call's timeout, including kubelet's.
	stall = "SIGSTOP for 60 s"
)

// stallPoints are the crash points at which the agent stalls: one in each kind of operation on a device.
var stallPoints = []crashpoint.Point{crashpoint.SetupAfter, crashpoint.AttachMoved, crashpoint.DetachBefore,
	crashpoint.FreeBefore}

// fewRounds is the usual number of rounds for a fault at a crash point. manyRounds applies to the points at which the
// agent changes kernel state.
const fewRounds, manyRounds = 5, 20

// job describes one fault and how to inject it.
type job struct {
	group, fault, description string
	// mode is how the agent must run. rounds is the number of rounds in a full run, and short the number with --short.
	mode          agentMode
	rounds, short int
	// needsTwoNodes is set if the job also uses the peer bench.
	needsTwoNodes bool
	// kinds is set if the job needs a node with a physical NIC and with macvlan and ipvlan parents.
	kinds bool
	run   func(ctx context.Context, b *bench, number int) error
}

// agentMode is how the agent runs.
type agentMode int

const (
	// daemon runs the agent as a plain process on the node.
	daemon agentMode = iota
	// alone is like daemon, but no other job runs in the cluster at the same time.
	alone
	// pod runs the agent from the Helm chart, patched with [fewProbes].
	pod
)

func (j job) name() string {
	return j.group + "/" + strings.ReplaceAll(strings.TrimSpace(j.description+" "+j.fault), " ", "-")
}

// phase is the activity that takes the agent to a crash point.
type phase int

const (
	starting    phase = iota // pods start
	terminating              // pods terminate
	booting                  // the agent starts
)

// place is a crash point and the way to reach it.
type place struct {
	point       crashpoint.Point
	description string
	when        phase
	// after is the delay between the crash point and the fault.
	after time.Duration
	// many is set if a full run has [manyRounds] rounds at this point.
	many bool
	// vfio is set if only a VF that changes its driver reaches this point.
	vfio bool
	// short lists the faults that --short injects at this point.
	short []string
}

var places = []place{
	{crashpoint.JournalBefore, "before the journal entry", starting, 0, false, false, nil},
	{crashpoint.JournalAfter, "after the journal entry", starting, 0, false, false, nil},
	{crashpoint.AddressBefore, "before an address is allocated", starting, 0, false, false, nil},
	{crashpoint.AddressAfter, "after an address is allocated", starting, 0, false, false, nil},
	{crashpoint.SetupBefore, "before Setup", starting, 0, false, false, nil},
	{crashpoint.DriverChosen, "before the driver is unbound", starting, 0, false, true, nil},
	{crashpoint.DriverUnbound, "after the driver is unbound", starting, 0, false, true, []string{kill}},
	{crashpoint.DriverBound, "after vfio-pci is bound", starting, 0, false, true, nil},
	{crashpoint.SetupAfter, "after Setup", starting, 0, false, false, []string{kill}},
	{crashpoint.StatusBefore, "before the claim status", starting, 0, false, false, nil},
	{crashpoint.StatusAfter, "after the claim status", starting, 0, false, false, nil},
	{crashpoint.RowBefore, "before the prepared-device state", starting, 0, false, false, nil},
	{crashpoint.RowAfter, "after the prepared-device state", starting, 0, false, false, nil},
	{crashpoint.Prepared, "at Prepare's response", starting, 0, false, false, nil},
	{crashpoint.Prepared, "between Prepare and sandbox", starting, 100 * time.Millisecond, false, false,
		[]string{kill}},
	{crashpoint.SandboxRun, "when the sandbox starts", starting, 0, false, false, nil},
	{crashpoint.AttachBefore, "before the move into the pod", starting, 0, true, false, nil},
	{crashpoint.AttachMoved, "after the move into the pod", starting, 0, true, false, []string{kill, stop, remove}},
	{crashpoint.MetadataBefore, "before the metadata file", starting, 0, true, false, nil},
	{crashpoint.MetadataAfter, "after the metadata file", starting, 0, true, false, nil},
	{crashpoint.CDIBefore, "before the CDI file", starting, 0, true, false, nil},
	{crashpoint.CDIAfter, "after the CDI file", starting, 0, true, false, nil},
	{crashpoint.DetachBefore, "before the move to the host", terminating, 0, true, false, nil},
	{crashpoint.DetachMoved, "after the move to the host", terminating, 0, true, false, []string{kill}},
	{crashpoint.DetachRestored, "after the link is restored", terminating, 0, true, false, nil},
	{crashpoint.SandboxStopped, "between StopPodSandbox and Unprepare", terminating, 50 * time.Millisecond, false,
		false, nil},
	{crashpoint.UnprepareBefore, "before Unprepare", terminating, 0, false, false, nil},
	{crashpoint.FreeBefore, "before Free", terminating, 0, true, false, nil},
	{crashpoint.DriverCleared, "before vfio-pci is unbound", terminating, 0, false, true, nil},
	{crashpoint.DriverReleased, "after vfio-pci is unbound", terminating, 0, false, true, nil},
	{crashpoint.DriverBack, "after the driver is restored", terminating, 0, false, true, nil},
	{crashpoint.FreeVLAN, "after the VLAN is restored", terminating, 0, true, false, []string{kill}},
	{crashpoint.FreeAfter, "after Free", terminating, 0, true, false, nil},
	{crashpoint.AddressReturned, "after an address is released", terminating, 0, false, false, nil},
	{crashpoint.Forgotten, "after the journal entry is removed", terminating, 0, false, false, nil},
	{crashpoint.Unprepared, "after Unprepare's response", terminating, 50 * time.Millisecond, false, false, nil},
	{crashpoint.PublishBefore, "before publication", booting, 0, false, false, nil},
	{crashpoint.PublishAfter, "after publication", booting, 0, false, false, nil},
	{crashpoint.RestoreBefore, "before the state is loaded", booting, 0, false, false, nil},
	{crashpoint.RestoreRows, "after the state is loaded", booting, 0, false, false, []string{kill}},
}

// matrix returns a job for each fault at each crash point.
func matrix() []job {
	var jobs []job
	for i, p := range places {
		for k, fault := range []string{kill, stop, remove} {
			j := job{group: "agent", fault: fault, description: p.description, rounds: fewRounds,
				run: func(ctx context.Context, b *bench, number int) error {
					return b.interrupt(ctx, p, fault, number, kindsOf(i+k+number, number >= fewRounds))
				}}
			if p.many {
				j.rounds = manyRounds
			}
			if fault == remove {
				j.mode = pod
			}
			for _, s := range p.short {
				if s == fault {
					j.short = 1
				}
			}
			jobs = append(jobs, j)
		}
		if slices.Contains(stallPoints, p.point) {
			jobs = append(jobs, job{group: "agent", fault: stall, description: p.description, rounds: 2,
				run: func(ctx context.Context, b *bench, number int) error {
					return b.interrupt(ctx, p, stall, number, kindsOf(i+number, false))
				}})
		}
		if p.vfio && p.when == terminating {
			jobs = append(jobs, job{group: "agent", fault: kill,
				description: "VF that stays on vfio-pci, " + p.description, rounds: 5,
				run: func(ctx context.Context, b *bench, number int) error {
					return b.onVFIO(ctx, func() error { return b.interrupt(ctx, p, kill, number, make([]kind, 1)) })
				}})
			jobs = append(jobs, rebindJobs(p)...)
		}
	}
	return jobs
}

// rebindJobs returns jobs that kill the agent while it rebinds the driver of a VF or physical NIC that a pod with
// NET_ADMIN has used.
func rebindJobs(p place) (jobs []job) {
	p.vfio = false
	p.description = strings.Replace(p.description, "vfio-pci", "the driver", 1)
	for _, k := range []kind{{template: "vf", vlan: vlans[0]}, {template: physicalNIC}} {
		j := job{group: "agent", fault: kill, description: "VF of a pod with NET_ADMIN, " + p.description, rounds: 5,
			kinds: k.template == physicalNIC,
			run: func(ctx context.Context, b *bench, number int) error {
				k := k
				k.shape = shapes[number%3]
				k.netAdmin = true
				return b.interrupt(ctx, p, kill, number, []kind{k})
			}}
		if j.kinds {
			j.group = "kinds"
			j.description = strings.Replace(j.description, "VF", "physical NIC", 1)
		} else if p.point == crashpoint.DriverReleased {
			j.short = 1
		}
		jobs = append(jobs, j)
	}
	return jobs
}

// onVFIO binds the unused VFs to vfio-pci for one round, and checks that they are still bound to it afterwards. It then
// takes a new baseline, because igb gives VFs new MAC addresses when igbvf is bound again.
func (b *bench) onVFIO(ctx context.Context, round func() error) (err error) {
	before := b.before
	var addrs []string
	for _, name := range b.unusedVFs() {
		addrs = append(addrs, before.Network.Links[name].Parent)
	}
	bind := func(driver string) error {
		_, err := b.node.Run(ctx, fmt.Sprintf(`for vf in %s; do cd /sys/bus/pci/devices/$vf; echo %s >driver_override
[ ! -e driver ] || echo $vf >driver/unbind; echo $vf >/sys/bus/pci/drivers_probe; echo >driver_override; done`, strings.Join(addrs, " "), driver))
		return err
	}
	defer func() {
		err = errors.Join(err, bind("igbvf"))
		b.before = before
		if err == nil {
			err = b.resetBaseline(ctx, nil)
		}
	}()
	if err := bind("vfio-pci"); err != nil {
		return err
	}
	// Only a periodic scan notices a driver that has no interfaces, and a taint stays for a while after its cause.
	time.Sleep(15 * time.Second)
	if err := b.eventually(ctx, "node", func(ctx context.Context) (unstable string) {
		b.before, unstable = b.stableSnapshot(ctx)
		return unstable
	}); err != nil {
		return err
	}
	if err := round(); err != nil {
		return err
	}
	defer b.recovered()
	return b.restored(ctx)
}

// kindsOf returns the pods of a round. The first has a VF, and its container layout varies with the number. The second
// has IP addresses, on a VF or a dummy device. If one is set, kindsOf returns a single pod with a VF, so that the fault
// hits that VF. Every third such pod has IP addresses.
func kindsOf(number int, one bool) []kind {
	kinds := []kind{
		{template: "vf", vlan: vlans[number%3], shape: shapes[number%len(shapes)]},
		{template: netVF, shape: shapes[(number+1)%len(shapes)]},
	}
	switch {
	case one && number%3 == 2:
		return kinds[1:]
	case one:
		return kinds[:1]
	case number%3 == 2:
		kinds[1].template = netDummy
	}
	return kinds
}

// interrupt starts and deletes pods, and injects the fault when the agent reaches the crash point.
func (b *bench) interrupt(ctx context.Context, p place, fault string, number int, kinds []kind) error {
	order := map[string]string{kill: crashpoint.Kill, stop: crashpoint.Stop, stall: crashpoint.Stop,
		remove: crashpoint.Block}[fault]
	if p.after > 0 {
		order += " " + p.after.String()
	}
	var names []string
	var err error
	start := func() error {
		if p.vfio {
			kinds[0] = kind{template: "vfio", shape: shapes[number%3]}
		}
		names, err = b.createAll(ctx, kinds...)
		return err
	}
	switch p.when {
	case starting:
		if err := b.arm(ctx, p.point, order); err != nil {
			return err
		}
		if err := start(); err != nil {
			return err
		}
	case terminating:
		if err := start(); err != nil {
			return err
		}
		if err := b.running(ctx, names...); err != nil {
			return err
		}
		if err := b.arm(ctx, p.point, order); err != nil {
			return err
		}
		if err := b.deleteNow(ctx, 1, names...); err != nil {
			return err
		}
	case booting:
		if err := b.stopAgent(ctx); err != nil {
			return err
		}
		if err := b.arm(ctx, p.point, order); err != nil {
			return err
		}
		if !b.agentInPod {
			if err := b.StartAgent(ctx, b.node); err != nil {
				return err
			}
		}
	}
	if err := b.reached(ctx, p.point); err != nil {
		return err
	}
	if err := b.follow(ctx, p.point, fault, number); err != nil {
		return err
	}
	if p.when == starting {
		if err := b.running(ctx, names...); err != nil {
			return err
		}
		b.took = time.Since(b.faultAt) // the pods' deletion is not part of the recovery
		return b.delete(ctx, 1, names...)
	}
	return b.gone(ctx, names...)
}

// follow resumes or restarts the agent after the fault. Kubelet keeps running during the outage, whose length varies
// between rounds.
func (b *bench) follow(ctx context.Context, p crashpoint.Point, fault string, number int) error {
	downtime := time.Duration(number%3) * 2 * time.Second
	switch fault {
	case kill:
		if err := b.dead(ctx); err != nil {
			return err
		}
		time.Sleep(downtime)
		return b.startAgent(ctx)
	case stop:
		time.Sleep([]time.Duration{3 * time.Second, 10 * time.Second}[number/2%2]) // the runtime's timeout is 8 s
		if number%2 == 0 {
			return b.node.Signal(ctx, deploy.Agent, unix.SIGCONT)
		}
		if err := b.killAgent(ctx); err != nil {
			return err
		}
		return b.startAgent(ctx)
	case stall:
		time.Sleep(time.Minute)
		return b.node.Signal(ctx, deploy.Agent, unix.SIGCONT)
	}
	return b.deleteAgent(ctx, p, number)
}

// deleteAgent deletes the agent's pod while the agent is blocked at a crash point. In even rounds the agent continues
// after SIGTERM. In odd rounds it stays blocked until it is killed.
func (b *bench) deleteAgent(ctx context.Context, p crashpoint.Point, number int) error {
	old, err := b.agentPod(ctx)
	if err != nil {
		return err
	}
	options := metav1.DeleteOptions{}
	if number%2 == 1 {
		grace := int64(1)
		options.GracePeriodSeconds = &grace
	}
	if err := b.Client.CoreV1().Pods(system).Delete(ctx, old.Name, options); err != nil {
		return err
	}
	if number%2 == 0 {
		time.Sleep(time.Second) // wait for SIGTERM to arrive
		if _, err := b.node.Run(ctx, fmt.Sprintf("rm -f %s/%s%s", crashDir, p, crashpoint.Reached)); err != nil {
			return err
		}
	}
	return b.eventually(ctx, "agent's pod", func(ctx context.Context) string {
		now, err := b.agentPod(ctx)
		if err != nil {
			return err.Error()
		}
		if now.UID == old.UID {
			return "still exists"
		}
		return ""
	})
}

// stopAgent shuts the agent down gracefully, so that the round can observe its next start.
func (b *bench) stopAgent(ctx context.Context) error {
	if !b.agentInPod {
		_, err := b.node.Stop(ctx, deploy.Agent)
		return err
	}
	old, err := b.agentPod(ctx)
	if err != nil {
		return err
	}
	return b.Client.CoreV1().Pods(system).Delete(ctx, old.Name, metav1.DeleteOptions{})
}
