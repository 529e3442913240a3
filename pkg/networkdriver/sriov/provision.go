// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/problem"
)

// This file gives a PF the MTU and the number of VFs of its entry in the config. For example, the entry of eth1 has
// mtu: 9000 and vfCount: 4, and the PF has the MTU 1500 and no VFs. Each scan calls provision, which lets apply run in
// the background and reports the "findings" so far. A finding is a state of the PF, such as Waiting, with a message.
//
// The MTU comes first. The agent refuses to raise it if eth1 is part of the node's own network, and otherwise waits
// until the change disturbs no pod. The agent then writes 4 to sriov_numvfs. If the kernel refuses, the agent reports
// the same finding for 30 seconds before it tries again.
//
// Later an administrator writes 0 to sriov_numvfs. The agent remembers that it has applied this configuration to this
// interface, so it only reports the difference, unless the entry allows a resize. If the PF's driver restarts instead,
// eth1 gets a new index. That is a new "application" of the entry, and the agent creates the VFs again.

// retryInterval is the minimum time between attempts to create VFs or to set an MTU.
const retryInterval = 30 * time.Second

// application identifies one application of an entry to a PF. Each configuration has its own provisioner. A new ifindex
// at the same address means that the PF's driver has restarted and lost its VFs.
type application struct {
	provisioner *provisioner
	index       int
}

// attempt is a change that must not be repeated at every scan, together with the finding to report in the meantime.
type attempt struct {
	application application
	at          time.Time
	finding
}

func (a attempt) isRecent(of application) bool {
	return a.application == of && time.Since(a.at) < retryInterval
}

// provisioner configures PFs. Unless an entry allows a resize, it never changes a nonzero number of VFs, and it respects
// an administrator who changes the number later: vfCount is applied again only after the PF's driver restarts, the
// configuration changes or the agent restarts.
type provisioner struct {
	*Manager
	config v2alpha1.SRIOVDeviceManagerConfig
	work   *PFWork
	// shared is [Params.Shared].
	shared func(name string) bool
	// reserveGUIDs is [Params.ReserveGUIDs].
	reserveGUIDs func(ctx context.Context, from v2alpha1.GUIDRange, pfAddr string, firstVF int) (uint64, error)
	// cordoned and pods are those of [Params], and never nil.
	cordoned func() (bool, <-chan struct{})
	pods     func(name string) []string
	// talosLeasesVFs is that of [Params].
	talosLeasesVFs bool
	// write writes a sysfs attribute.
	write func(path, value string) error
}

// provision starts to configure every PF, and returns what is known so far. It does not wait for any PF.
func (p *provisioner) provision(ctx context.Context) (pfs []v2alpha1.PFStatus, problems []types.Problem) {
	targets := p.targets()
	p.work.keepOnly(targets)
	for _, t := range targets {
		status := v2alpha1.PFStatus{Entry: t.entry, Name: t.name}
		found := []finding{t.unusable}
		if t.unusable == (finding{}) {
			vfs := p.sysfs.countVFs(t.addr)
			status.VFs = int32(vfs)
			found = p.work.begin(t, vfs, func(pf *pfState) result { return p.apply(ctx, pf, t) })
		}
		var messages []string
		for _, f := range found {
			messages = append(messages, f.message)
			if status.State != v2alpha1.PFFailed {
				status.State = f.state
			}
			if f.state == v2alpha1.PFFailed {
				problems = append(problems, types.Problem{Field: t.pathOf(f.field), Message: f.message, Interface: t.name})
			}
		}
		status.Message = problem.Join(messages)
		if found != nil {
			pfs = append(pfs, status)
		}
	}
	return pfs, problems
}

// apply configures one PF. The MTU comes first, because some drivers reset all VFs when it changes. An MTU that cannot
// be set does not keep the VFs from being created.
func (p *provisioner) apply(ctx context.Context, pf *pfState, t target) result {
	if cordoned, _ := p.cordoned(); !cordoned {
		pf.atCordon = nil
	}
	mtu, forMTU := p.applyMTU(ctx, pf, t)
	vfs, forVFs := p.applyVFCount(ctx, pf, t)
	found := slices.Compact([]finding{mtu, vfs, p.applyGUIDs(ctx, pf, t)})
	found = slices.DeleteFunc(found, func(f finding) bool { return f == finding{} })
	if len(found) == 0 {
		found = []finding{{state: v2alpha1.PFConfigured}}
	}
	return result{found, forMTU || forVFs}
}

// applyMTU raises the PF's MTU if it is too low. withdraw has the same meaning as in [result].
func (p *provisioner) applyMTU(ctx context.Context, pf *pfState, t target) (_ finding, withdraw bool) {
	if t.want.mtu == 0 {
		return finding{}, false
	}
	l, err := p.kernel.Link(t.index)
	present := application{p, t.index}
	switch {
	case err != nil:
		return t.failed("mtu", "read its interface: %v", err), false
	case l.MTU >= t.want.mtu:
		return finding{}, false
	case pf.raised.isRecent(present), pf.mtuRefused == present:
		// Each retry of a refused MTU would withdraw the free VFs or ask for a drain.
		return pf.raised.finding, false
	}
	// The kernel would copy a new MTU into ipvlan subinterfaces (ipvlan_device_event).
	if users := p.subinterfaceUsers(l); len(users) > 0 {
		return t.in(v2alpha1.PFWaiting, "raising its MTU waits until no pod has a subinterface of it (%s)", listUsers(users)).
			withFix("stop these pods, and keep their DaemonSets off the node until the MTU is raised; or remove mtu"), false
	}
	if refusal := p.protect(ctx, t, "mtu"); refusal != (finding{}) {
		return refusal, false
	}
	change := fmt.Sprintf("raising its MTU from %d to %d", l.MTU, t.want.mtu)
	t.want.waitForDrain = true // Many drivers reset the PF and its VFs, so an MTU waits whatever the entry sets.
	wait := finding{}
	if p.sysfs.countVFs(t.addr) > 0 {
		wait, withdraw = p.awaitIdle(ctx, pf, t, "mtu", change)
	} else {
		wait = p.awaitDrain(pf, t, change, nil)
	}
	if wait != (finding{}) {
		return wait, withdraw
	}
	if err := p.kernel.SetMTU(t.index, t.want.mtu); err != nil {
		if errors.Is(err, unix.EINVAL) {
			pf.mtuRefused = present
		}
		pf.raised = attempt{present, time.Now(), t.failed("mtu",
			"raising its MTU from %d to %d failed: %v; ip -d link shows its maxmtu", l.MTU, t.want.mtu, err)}
		return pf.raised.finding, false
	}
	pf.raised = attempt{present, time.Now(), t.failed("mtu",
		"something else lowered its MTU from %d again", t.want.mtu).withFix("check the node's network configuration")}
	p.log.Info("Raised the MTU of a PF", "pf", t.name, "mtu", t.want.mtu, "before", l.MTU)
	return finding{}, false
}

const talosFix = "give the node's own NICs a DHCPv4Config or LinkConfig, " +
	"and each PF and parent a LinkConfig with up: true; then set the Helm value agent.talosDefaultDHCPOff=true"

// applyVFCount creates or recreates the PF's VFs if that is allowed. withdraw has the same meaning as in [result].
func (p *provisioner) applyVFCount(ctx context.Context, pf *pfState, t target) (_ finding, withdraw bool) {
	want := t.want.vfCount
	switch {
	case want == 0:
		return finding{}, false
	case want < 0:
		return t.failed("vfCount", "%d VFs are wanted, but the number must not be negative", want), false
	}
	limit, err := nicsysfs.Number(p.sysfs.path(t.addr, "sriov_totalvfs"))
	if err != nil {
		return t.failed("vfCount", "read the limit of VFs: %v", err), false
	}
	have, err := nicsysfs.Number(p.sysfs.path(t.addr, "sriov_numvfs"))
	if t.want.acceptsMore {
		want = max(want, have)
	}
	present := application{p, t.index}
	pf.history.observe(present, have == want || time.Now().Before(p.work.bootEnds))
	switch {
	case err != nil:
		return t.failed("vfCount", "read the number of VFs: %v", err), false
	case want > limit:
		return t.failed("vfCount", "%d VFs are wanted, it supports at most %d (sriov_totalvfs)", want, limit), false
	case have == want:
		pf.applied = present
		pf.created = attempt{}
		pf.resized = attempt{}
		return finding{}, false
	case p.talosLeasesVFs:
		return t.failed("vfCount", "no VFs are created, because Talos runs DHCP on each, which can change the node's address").
			withFix(talosFix), false
	case have != 0 && t.want.resize:
		return p.resize(ctx, pf, t, have)
	case have != 0:
		return t.failed("vfCount", "%d VFs are wanted and it has %d, which are left as they are", want, have).
			withFix(t.want.resizeFix()), false
	case pf.applied == present && !t.want.resize:
		return t.failed("vfCount", "%d VFs are wanted and it has 0, because something else removed them: "+
			"they are recreated when the manager's configuration changes or the agent restarts", want), false
	}
	return p.create(ctx, pf, t, limit), false
}

// resizeFix says how to allow a resize in the object that has asked for the number of VFs.
func (c pfConfig) resizeFix() string {
	if c.wishedCount {
		return "ask for as many VFs as it has; or set resize: WhenFree in the network, as kubectl ndev create " +
			"--resize does, which recreates all VFs without their MAC addresses, VLANs and drivers"
	}
	return "set resize: WhenFree and waitForDrain: true, or remove all of them"
}

// create creates the VFs of a PF that has none.
func (p *provisioner) create(ctx context.Context, pf *pfState, t target, limit int) finding {
	present := application{p, t.index}
	if pf.created.isRecent(present) {
		return pf.created.finding
	}
	// An entry that names the PF may create VFs on the node's own NIC, because a node with one NIC has no other way to
	// get VFs.
	refusal := t.replaced(ctx)
	if t.want.bySelector {
		refusal = p.protect(ctx, t, "vfCount")
	}
	if refusal == (finding{}) && !pf.history.isRepair {
		refusal = p.awaitDrain(pf, t, fmt.Sprintf("creating %d VFs", t.want.vfCount), nil)
	}
	if refusal != (finding{}) {
		return refusal
	}
	if err := p.makeVFs(ctx, pf, t, t.want.vfCount); err != nil {
		pf.created = attempt{present, time.Now(), t.failed("vfCount",
			"making %d VFs (its limit is %d) failed: %v%s", t.want.vfCount, limit, err, likelyCause(err))}
		return pf.created.finding
	}
	pf.applied = present
	pf.created = attempt{}
	return finding{}
}

// replaced returns a finding if the target's configuration is no longer in effect.
func (t target) replaced(ctx context.Context) finding {
	if ctx.Err() == nil {
		return finding{}
	}
	return t.in(v2alpha1.PFWaiting, "the configuration has changed")
}

// protect returns why the agent must not change the PF, or zero. Many drivers reset the link when the MTU or the number
// of VFs changes, which would disconnect a node that uses the PF.
func (p *provisioner) protect(ctx context.Context, t target, field string) finding {
	nodeIPs, _ := p.nodeIPs()
	if len(nodeIPs) == 0 {
		return t.in(v2alpha1.PFWaiting, "the Node has no address in its status yet, so any PF could be the node's own")
	}
	view, err := p.kernel.HostNetwork(nodeIPs)
	if err != nil {
		return t.failed(field, "read the node's own network: %v", err)
	}
	switch need := view.Need(t.index); {
	case need != "" && t.want.bySelector:
		return t.in(v2alpha1.PFSkipped, "it is part of the node's own network: it %s", need).
			withFix("to create VFs on it anyway, name it in sriov.ifaces")
	case need != "":
		return t.failed(field, "it is part of the node's own network: it %s", need).
			withFix("make this change on the node")
	}
	switch owner, err := p.owners.Owner(nic.PCI(t.addr).Key()); {
	case err != nil:
		return t.failed(field, "%v", err)
	case owner != nil:
		return t.in(v2alpha1.PFWaiting, "%s", owner)
	}
	return t.replaced(ctx)
}

// makeVFs brings the PF up first and leaves it up. With some drivers, a VF that is created while its PF is down never
// works.
func (p *provisioner) makeVFs(ctx context.Context, pf *pfState, t target, count int) error {
	if t.index != 0 {
		if err := p.setPFUp(t); err != nil {
			return fmt.Errorf("set it up: %w", err)
		}
	}
	p.work.beginStep(pf, fmt.Sprintf("creating %d VFs", count))
	p.hider.managers.AwaitVFRules(context.WithoutCancel(ctx)) // A resize has already removed the VFs.
	if err := p.write(p.sysfs.path(t.addr, "sriov_numvfs"), strconv.Itoa(count)); err != nil {
		return err
	}
	p.log.Info("Made SR-IOV VFs", "pf", t.name, "vfs", count)
	return nil
}

// setPFUp keeps a PF that was down from giving the node addresses and routes through router advertisements.
func (p *provisioner) setPFUp(t target) error {
	port, err := p.kernel.PortState(t.index)
	if err == nil && !port.Up {
		err = p.sysctls.ignoreRouters(t.name)
	}
	if err != nil {
		p.log.Warn("Cannot keep a PF from accepting router advertisements", "pf", t.name, "error", err)
	}
	return p.kernel.SetUp(t.index)
}

// likelyCause explains to the user what the errors of sriov_enable (drivers/pci/iov.c) usually mean.
func likelyCause(err error) string {
	switch {
	case errors.Is(err, unix.ENOMEM), errors.Is(err, unix.ENOSPC):
		return problem.Sprintf("; the firmware has likely reserved too little address space or too few bus numbers").
			Fix("turn SR-IOV on in the firmware's setup, or boot with pci=realloc,assign-busses")
	case errors.Is(err, unix.EBUSY):
		return "; someone else likely changes the PF's VFs"
	case errors.Is(err, unix.EROFS), errors.Is(err, unix.EACCES):
		return "; the agent needs sysfs mounted writable"
	case errors.Is(err, unix.ENOENT), errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.ENOSYS):
		return "; the PF's driver likely does not support VFs"
	}
	return ""
}
