// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
	"github.com/cilium/networkdriver/test/nodestate"
)

const numVFs = "/sys/class/net/" + lab.Uplink + "/device/sriov_numvfs"

// witnessKinds returns the kinds of the witness pods, which run through all rounds.
func (b *bench) witnessKinds() []kind {
	vf := kind{template: "vf", vlan: witnessVLAN, lowCPU: true}
	if b.kinds {
		return []kind{vf, {template: "macvlan"}, {template: "ipvlan"}}
	}
	return []kind{vf, {template: "dummy"}}
}

// witnessNames returns the names of the witness pods.
func (b *bench) witnessNames() (names []string) {
	for _, k := range b.witnessKinds() {
		names = append(names, "stays-"+k.template)
	}
	return names
}

// resetBaseline deletes all pods, checks that the node returns to its idle state apart from MAC addresses, and restarts
// the witness pods. It follows faults that legitimately change the witness pods' devices.
func (b *bench) resetBaseline(ctx context.Context, names []string) error {
	if err := b.delete(ctx, 1, append(names, b.witnessNames()...)...); err != nil {
		return err
	}
	err := b.eventually(ctx, "node without pods", func(ctx context.Context) string {
		now, err := b.reader.Read(ctx)
		if err != nil {
			return err.Error()
		}
		return nodestate.Difference(b.idle.WithoutAddresses(), now.WithoutAddresses())
	})
	if b.took == 0 {
		b.took = time.Since(b.faultAt)
	}
	if err != nil {
		return err
	}
	return b.begin(ctx)
}

// recreatingDevices returns a round in which do recreates the devices of running pods, including the witness pods. All
// pods must get their devices again.
func recreatingDevices(do func(ctx context.Context, b *bench, names []string) error) func(context.Context,
	*bench, int) error {
	return func(ctx context.Context, b *bench, _ int) error {
		names, err := b.started(ctx, twoPods...)
		if err != nil {
			return err
		}
		b.fault()
		if err := do(ctx, b, names); err != nil {
			return err
		}
		if err := b.running(ctx, append(names, b.witnessNames()...)...); err != nil {
			return err
		}
		b.recovered()
		return b.resetBaseline(ctx, names)
	}
}

// rebound unbinds and rebinds the driver of a pod's VF. The VF gets a new interface, which the agent must move into the
// pod.
var rebound = recreatingDevices(func(ctx context.Context, b *bench, names []string) error {
	addr, err := b.addressOf(ctx, names[0])
	if err != nil {
		return err
	}
	if _, err := b.node.Run(ctx, fmt.Sprintf("echo %s > /sys/bus/pci/devices/%s/driver/unbind", addr,
		addr)); err != nil {
		return err
	}
	time.Sleep(3 * time.Second)
	_, err = b.node.Run(ctx, fmt.Sprintf("echo %s > /sys/bus/pci/drivers_probe", addr))
	return err
})

// addressOf returns the PCI address of the pod's VF.
func (b *bench) addressOf(ctx context.Context, name string) (string, error) {
	pod, err := b.Client.CoreV1().Pods(b.ns).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	rows, err := b.reader.Table(ctx, "networkdriver-dra-allocations")
	if err != nil {
		return "", err
	}
	for _, row := range rows {
		if parts := strings.Split(row.Device, "-"); row.Pod == string(pod.UID) && len(parts) == 4 {
			return strings.Join(parts[:3], ":") + "." + parts[3], nil
		}
	}
	return "", fmt.Errorf("pod %s has no VF: %+v", name, rows)
}

// recreateVFs removes and recreates all VFs while pods use them.
func recreateVFs(agentDown bool) func(context.Context, *bench, int) error {
	return recreatingDevices(func(ctx context.Context, b *bench, _ []string) error {
		if agentDown {
			if err := b.killAgent(ctx); err != nil {
				return err
			}
		}
		if _, err := b.node.Run(ctx, "echo 0 > "+numVFs); err != nil {
			return err
		}
		time.Sleep(3 * time.Second)
		_, err := b.node.Run(ctx, fmt.Sprintf("echo %d > %s", vfCount, numVFs))
		if agentDown {
			return errors.Join(err, b.startAgent(ctx))
		}
		return err
	})
}

// pfDown takes the PF down for a few seconds before pods start, while they start, or while they run.
func pfDown(when string) func(context.Context, *bench, int) error {
	return func(ctx context.Context, b *bench, _ int) error {
		set := func(state string) error {
			_, err := b.node.Run(ctx, fmt.Sprintf("ip link set %s %s", lab.Uplink, state))
			return err
		}
		var names []string
		err := error(nil)
		switch when {
		case "before":
			if err = set("down"); err == nil {
				time.Sleep(3 * time.Second)
				names, err = b.createAll(ctx, twoPods...)
			}
		case "between":
			names, err = b.afterPrepare(ctx, func() error { return set("down") })
		case "while":
			names, err = b.createAll(ctx, twoPods...)
			if err == nil {
				time.Sleep(700 * time.Millisecond)
				err = set("down")
			}
		default:
			names, err = b.started(ctx, twoPods...)
			if err == nil {
				err = set("down")
			}
		}
		if err != nil {
			return errors.Join(err, set("up"))
		}
		time.Sleep(5 * time.Second)
		b.fault()
		if err := set("up"); err != nil {
			return err
		}
		if err := b.running(ctx, names...); err != nil {
			return err
		}
		b.recovered()
		return b.delete(ctx, 1, names...)
	}
}

// afterPrepare creates a pod with a VF, and calls do after the agent has prepared the claim but before kubelet gets the
// response.
func (b *bench) afterPrepare(ctx context.Context, do func() error) ([]string, error) {
	if err := b.arm(ctx, crashpoint.Prepared, crashpoint.Stop); err != nil {
		return nil, err
	}
	names, err := b.createAll(ctx, twoPods[0])
	if err != nil {
		return nil, err
	}
	if err := b.reached(ctx, crashpoint.Prepared); err != nil {
		return nil, err
	}
	err = do()
	time.Sleep(time.Second) // the agent writes the marker file before it stops itself
	return names, errors.Join(err, b.node.Signal(ctx, deploy.Agent, unix.SIGCONT))
}

// pfRenamed renames the PF while pods run, deletes one pod, restores the name and starts another pod.
func pfRenamed(ctx context.Context, b *bench, _ int) error {
	names, err := b.started(ctx, twoPods...)
	if err != nil {
		return err
	}
	b.fault()
	rename := func(from, to string) error {
		_, err := b.node.Run(ctx, fmt.Sprintf("ip link set %[1]s down; ip link set %[1]s name %[2]s && ip link set %[2]s up", from, to))
		return err
	}
	if err := rename(lab.Uplink, "other0"); err != nil {
		return err
	}
	err = b.delete(ctx, 1, names[0])
	time.Sleep(3 * time.Second)
	if err := errors.Join(err, rename("other0", lab.Uplink)); err != nil {
		return err
	}
	more, err := b.started(ctx, kind{template: "vf", vlan: firstVLAN + 2, shape: "plain"})
	if err != nil {
		return err
	}
	b.recovered()
	return b.delete(ctx, 1, append(more, names[1])...)
}

// pfElsewhere moves the PF into another network namespace while pods run, deletes one pod and moves the PF back.
func pfElsewhere(ctx context.Context, b *bench, _ int) error {
	names, err := b.started(ctx, twoPods...)
	if err != nil {
		return err
	}
	b.fault()
	const elsewhere = "faults-elsewhere"
	if _, err := b.node.Run(ctx, fmt.Sprintf("ip netns add %[1]s && ip link set %[2]s netns %[1]s", elsewhere,
		lab.Uplink)); err != nil {
		return err
	}
	// The agent cannot release the VF without its PF, but the pod's termination does not wait for that.
	err = b.deleteNow(ctx, 1, names[0])
	time.Sleep(5 * time.Second)
	_, backErr := b.node.Run(ctx, fmt.Sprintf("ip -n %[1]s link set %[2]s netns 1 && ip netns del %[1]s && ip link set %[2]s up", elsewhere, lab.Uplink))
	if err := errors.Join(err, backErr); err != nil {
		return err
	}
	if err := b.gone(ctx, names[0]); err != nil {
		return err
	}
	more, err := b.started(ctx, kind{template: "vf", vlan: firstVLAN + 2, shape: "plain"})
	if err != nil {
		return err
	}
	if err := b.running(ctx, names[1]); err != nil {
		return err
	}
	b.recovered()
	return b.delete(ctx, 1, append(more, names[1])...)
}

// unplugged hot-unplugs the NIC while pods run, and plugs it in again.
var unplugged = recreatingDevices(func(ctx context.Context, b *bench, _ []string) error {
	if err := b.node.Unplug(ctx, lab.Uplink); err != nil {
		return err
	}
	time.Sleep(3 * time.Second)
	if err := b.node.Plug(ctx, lab.Uplink); err != nil {
		return err
	}
	return b.eventually(ctx, "PF", func(ctx context.Context) string {
		_, err := b.node.Run(ctx, "ip link set "+lab.Uplink+" up")
		if err != nil {
			return err.Error()
		}
		return ""
	})
})

// runFull fills the journal directory while some pods terminate and others start. The terminating pods must still
// release their devices.
func runFull(ctx context.Context, b *bench, _ int) error {
	names, err := b.started(ctx, twoPods...)
	if err != nil {
		return err
	}
	b.fault()
	// Fill only the driver's directory. If all of /run were full, the runtime would fail first.
	if _, err := b.node.Run(ctx, fmt.Sprintf("cp -a %[1]s /run/faults-copy", journalDir)); err != nil {
		return err
	}
	if err := b.killAgent(ctx); err != nil {
		return err
	}
	if _, err := b.node.Run(ctx, fmt.Sprintf(`mount -t tmpfs -o size=128k faults %[1]s && cp -a /run/faults-copy/. %[1]s/ &&
{ dd if=/dev/zero of=%[1]s/filler bs=1k 2>/dev/null; true; }`, journalDir)); err != nil {
		return err
	}
	if err := b.StartAgent(ctx, b.node); err != nil {
		return err
	}
	err = b.delete(ctx, 1, names...)
	if err == nil { // releasing the devices freed some space
		_, err = b.node.Run(ctx, fmt.Sprintf("dd if=/dev/zero of=%s/filler2 bs=1k 2>/dev/null; true", journalDir))
	}
	var more []string
	if err == nil {
		more, err = b.createAll(ctx, kind{template: "vf", vlan: firstVLAN + 2, shape: "plain"})
	}
	if err == nil {
		err = b.waitForEvent(ctx, more[0], "make sure that there is space")
	}
	if err == nil {
		b.notes = append(b.notes, "a pod event reports the full directory")
	}
	if err := errors.Join(err, b.killAgent(ctx)); err != nil {
		return err
	}
	if _, err := b.node.Run(ctx, fmt.Sprintf("rm -f %[1]s/filler*; rm -rf /run/faults-copy && cp -a %[1]s /run/faults-copy && umount %[1]s && rm -rf %[1]s && mv /run/faults-copy %[1]s", journalDir)); err != nil {
		return err
	}
	if err := b.startAgent(ctx); err != nil {
		return err
	}
	b.recovered()
	if err := b.running(ctx, more...); err != nil {
		return err
	}
	return b.delete(ctx, 1, more...)
}

// kubeletDirFull fills the directory that holds the device metadata files. Pods must wait with an event that gives the
// reason, and start once there is space.
func kubeletDirFull(ctx context.Context, b *bench, _ int) error {
	const dir = "/var/lib/kubelet/plugins/" + driverName
	// The directory contains the agent's socket, so the agent must be down while it is mounted or unmounted.
	withoutAgent := func(script string) error {
		if err := b.killAgent(ctx); err != nil {
			return err
		}
		if _, err := b.node.Run(ctx, fmt.Sprintf(script, dir)); err != nil {
			return err
		}
		return b.startAgent(ctx)
	}
	if err := withoutAgent(`cp -a %[1]s /run/faults-copy && mount -t tmpfs -o size=256k faults %[1]s && cp -a /run/faults-copy/. %[1]s/ &&
rm -r /run/faults-copy && { dd if=/dev/zero of=%[1]s/filler bs=1k 2>/dev/null; true; }`); err != nil {
		return err
	}
	try := func() error {
		names, err := b.createAll(ctx, twoPods...)
		if err != nil {
			return err
		}
		for _, name := range names {
			if err := b.waitForEvent(ctx, name, "no space left on device"); err != nil {
				return err
			}
		}
		b.fault()
		if _, err := b.node.Run(ctx, "rm "+dir+"/filler"); err != nil {
			return err
		}
		if err := b.running(ctx, names...); err != nil {
			return err
		}
		b.recovered()
		if err := b.delete(ctx, 1, names...); err != nil {
			return err
		}
		return b.restored(ctx)
	}
	return errors.Join(try(), withoutAgent("umount %s"))
}

// waitForEvent waits until the pod has a warning event that contains the text.
func (b *bench) waitForEvent(ctx context.Context, name, text string) error {
	return b.eventually(ctx, "event", func(ctx context.Context) string {
		pod, err := b.Client.CoreV1().Pods(b.ns).Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err.Error()
		}
		if events := strings.Join(b.events(ctx, *pod), " | "); !strings.Contains(events, text) {
			return fmt.Sprintf("no event contains %q: %s", text, events)
		}
		return ""
	})
}

// rebooted reboots the node while pods run. The pods must restart with their devices.
func rebooted(boot func(*lab.Node, context.Context) error, pods []kind) func(context.Context, *bench,
	int) error {
	return func(ctx context.Context, b *bench, _ int) error {
		names, err := b.started(ctx, pods...)
		if err != nil {
			return err
		}
		b.fault()
		if err := boot(b.node, ctx); err != nil {
			return err
		}
		if err := b.booted(ctx); err != nil {
			return err
		}
		if err := b.StartAgent(ctx, b.node); err != nil {
			return err
		}
		all := slices.Concat(names, b.witnessNames())
		if err := b.restarted(ctx, all...); err != nil {
			return err
		}
		if err := b.running(ctx, all...); err != nil {
			return err
		}
		b.recovered()
		return b.resetBaseline(ctx, names)
	}
}

// otherVFs is a script that creates the VFs of the additional NIC and prints that NIC's name.
const otherVFs = `for d in /sys/bus/pci/drivers/igb/0000:*; do n=$(ls $d/net); [ "$n" = ` + lab.Uplink + ` ] || {
ip link set $n up; echo 7 > $d/sriov_numvfs; echo $n; }; done`

// pciShifted boots the node with an additional NIC in the slot before the PF. That NIC's VFs take the PCI addresses
// that the pods' VFs had. No pod may get one of those VFs: the affected pods must wait until they are deleted.
func pciShifted(ctx context.Context, b *bench, _ int) error {
	names, err := b.started(ctx, twoPods...)
	if err != nil {
		return err
	}
	lost := append([]string{b.witnessNames()[0]}, names...) // the dummy device is unaffected
	boot := func(front bool) error {
		if err := b.node.PowerOff(); err != nil {
			return err
		}
		b.node.InFront(front)
		if err := b.node.PowerOn(ctx); err != nil {
			return err
		}
		return b.booted(ctx)
	}
	b.fault()
	if err := boot(true); err != nil {
		return err
	}
	other, err := b.node.Run(ctx, otherVFs)
	if err != nil {
		return err
	}
	if err := b.StartAgent(ctx, b.node); err != nil {
		return err
	}
	err = b.eventually(ctx, "events", func(ctx context.Context) string {
		for _, name := range lost {
			pod, err := b.Client.CoreV1().Pods(b.ns).Get(ctx, name, metav1.GetOptions{})
			if err != nil {
				return err.Error()
			}
			events := strings.Join(b.events(ctx, *pod), " | ")
			if !strings.Contains(events, "is gone: the node has no usable device") &&
				!strings.Contains(events, "is not in pool") { // a VF outside all pools has its address
				return name + " has no event about its missing device: " + events
			}
		}
		return ""
	})
	if err != nil {
		return err
	}
	more, err := b.started(ctx, kind{template: "vf", vlan: firstVLAN + 2, shape: "plain"})
	if err != nil {
		return err
	}
	b.recovered()
	table, err := b.node.Run(ctx, "ip link show "+strings.TrimSpace(other))
	if err != nil {
		return err
	}
	if strings.Count(table, "vf ") != 7 || strings.Contains(table, "vlan") {
		return fmt.Errorf("the driver changed a NIC that it does not manage: %s", table)
	}
	if err := b.delete(ctx, 1, slices.Concat(names, more, b.witnessNames())...); err != nil {
		return err
	}
	if err := boot(false); err != nil {
		return err
	}
	if err := b.StartAgent(ctx, b.node); err != nil {
		return err
	}
	return b.resetBaseline(ctx, nil)
}

// starved limits the node to 10% of its CPU and force-deletes pods while they start, at a later moment in each round.
// Devices may become tainted, but the taints must clear without intervention.
func starved(ctx context.Context, b *bench, number int) error {
	names, err := b.createAll(ctx, threePods...)
	if err != nil {
		return err
	}
	if err := b.eventually(ctx, "claims", func(ctx context.Context) string {
		rows, err := b.reader.Table(ctx, "networkdriver-dra-allocations")
		if want := len(b.before.Rows) + len(names); err != nil || len(rows) < want {
			return fmt.Sprintf("%d of %d are prepared: %v", len(rows), want, err)
		}
		return ""
	}); err != nil {
		return err
	}
	time.Sleep(time.Duration(number%3) * 5 * time.Second)
	slow, cancel := context.WithTimeout(ctx, 150*time.Second)
	defer cancel()
	unthrottled := make(chan error, 1)
	go func() { unthrottled <- b.node.Starve(slow, 0.1) }()
	err = b.deleteNow(ctx, 0, names...)
	taints := map[string]bool{}
	for err == nil && concurrency.Sleep(slow, longestPoll) {
		err = b.noteTaints(ctx, taints)
	}
	cancel()
	err = errors.Join(err, <-unthrottled)
	b.fault()
	if len(taints) > 0 {
		b.notes = append(b.notes, "temporary taints: "+strings.Join(slices.Sorted(maps.Keys(taints)), ", "))
	}
	return err
}

// noteTaints adds the taints of the node's devices to the set.
func (b *bench) noteTaints(ctx context.Context, taints map[string]bool) error {
	pools, err := b.reader.Slices(ctx)
	if err != nil {
		return fmt.Errorf("look for taints on %s: %w", b.node.Name(), err)
	}
	for _, devices := range pools {
		for _, device := range devices {
			for _, taint := range device.Taints {
				taints[taint.Key+"="+taint.Value] = true
			}
		}
	}
	return nil
}
