// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package sriov

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/rdma"
)

// withdrawDelay is the minimum time between unpublishing free VFs and removing them, so that the scheduler can notice.
const withdrawDelay = 2 * time.Second

// resize takes the next step in changing the number of a PF's existing VFs. withdraw has the same meaning as in
// [result].
//
// No claim can get a VF between the search for users and the removal. The VFs are withdrawn before the search, and
// [Device.Prepare] checks for a withdrawal after it has recorded its ownership of the VF. The search would find that
// ownership.
func (p *provisioner) resize(ctx context.Context, pf *pfState, t target, have int) (_ finding, withdraw bool) {
	present := application{p, t.index}
	if pf.resized.of == present { // try only once: each attempt takes all VFs out of service
		return pf.resized.finding, false
	}
	if refusal := p.protect(ctx, t, "resize"); refusal != (finding{}) {
		return refusal, false
	}
	withdrawnAt := p.work.withdrawnAt(t.addr)
	users, err := p.usersOf(ctx, t.addr)
	change := fmt.Sprintf("changing %d VFs to %d", have, t.want.vfCount)
	switch {
	case err != nil:
		return t.failed("resize", "%s is not safe: %v", change, err), false
	case len(users) > 0:
		return t.in(v2alpha1.PFWaiting, "%s waits for %d in use (%s)", change, len(users), users[0]), true
	case withdrawnAt.IsZero() || time.Since(withdrawnAt) < withdrawDelay || ctx.Err() != nil:
		return t.in(v2alpha1.PFWaiting, "%s starts when they are unpublished", change), true
	}
	if err := p.recreate(pf, t, have); err != nil {
		pf.resized = attempt{of: present, finding: t.failed("resize", "%s failed: %v; "+
			"the agent tries again when it restarts or the manager's configuration changes", change, err)}
		return pf.resized.finding, false
	}
	pf.applied = present
	return finding{}, false
}

// recreate replaces the PF's VFs. If the kernel refuses the new number, it restores the previous one.
func (p *provisioner) recreate(pf *pfState, t target, have int) error {
	numVFs := p.sysfs.path(t.addr, "sriov_numvfs")
	p.log.Info("Removing the VFs of a PF to change their number", "pf", t.name, "vfs", have, "wanted", t.want.vfCount)
	p.work.beginStep(pf, fmt.Sprintf("removing %d VFs", have))
	if err := p.write(numVFs, "0"); err != nil {
		return fmt.Errorf("remove the VFs: %w%s", err, likelyCause(err))
	}
	if err := p.makeVFs(pf, t, t.want.vfCount); err != nil {
		if undoErr := p.makeVFs(pf, t, have); undoErr != nil {
			return fmt.Errorf("%w%s; restoring %d VFs also failed: %w", err, likelyCause(err), have, undoErr)
		}
		return fmt.Errorf("%w%s; it has %d VFs again", err, likelyCause(err), have)
	}
	// A driver may create fewer VFs without an error (sriov_numvfs_store).
	made, err := readInt(numVFs)
	if err == nil && made != t.want.vfCount {
		err = fmt.Errorf("its driver created %d", made)
	}
	return err
}

// usersOf describes each VF of the PF that a pod or a program uses. It returns an error if the users cannot be
// determined. It also returns an error if the node itself uses a VF, because waiting would not help.
func (p *provisioner) usersOf(ctx context.Context, addr string) (users []string, _ error) {
	ids, err := p.sysfs.vfIDs(addr)
	if err != nil {
		return nil, err
	}
	nodeIPs, _ := p.nodeIPs()
	view, err := p.kernel.HostNetwork(nodeIPs)
	if err != nil {
		return nil, fmt.Errorf("read the node's own network: %w", err)
	}
	var onHost []*virtFn
	rdmaUsers := sync.OnceValues(p.kernel.RDMAUsers)
	pfs := map[string]*physFn{}
	for _, vfAddr := range slices.Sorted(maps.Keys(ids)) {
		vf, err := p.sysfs.virtFnLikely(vfAddr, ids[vfAddr], pfs)
		if err != nil {
			return nil, fmt.Errorf("read VF %d: %w", ids[vfAddr], err)
		}
		if user := cmp.Or(p.userOf(vf), p.rdmaUserOf(vf, rdmaUsers)); user != "" {
			users = append(users, fmt.Sprintf("VF %d: %s", vf.id, user))
		} else if vf.netdev != nil {
			if err := p.checkUnusedByNode(vf, view); err != nil {
				return nil, err
			}
			onHost = append(onHost, vf)
		}
	}
	if len(users) > 0 || len(onHost) == 0 {
		return users, nil
	}
	shared, err := p.kernel.Shared(ctx, nil) // this search is slow, so it comes last
	for _, vf := range onHost {
		if stacked := shared[vf.netdev.index]; stacked != "" {
			users = append(users, fmt.Sprintf("VF %d: %s", vf.id, stacked))
		}
	}
	return users, err
}

// userOf returns which claim or program uses the VF, or "".
func (p *provisioner) userOf(vf *virtFn) string {
	switch owner, err := p.owners.Owner(nic.PCI(vf.addr).Key()); {
	case p.isPrepared(vf):
		return "it is prepared for a claim"
	case err != nil:
		return err.Error()
	case owner != nil:
		return owner.String()
	case vf.driver != "" && vf.linkMissing():
		return "its interface is not in the host's network namespace"
	case nic.IsUserspaceDriver(vf.driver):
		// vfio-pci enables a device only while a program has it open (vfio_pci_core_enable).
		if enabled, err := readInt(p.sysfs.path(vf.addr, "enable")); err != nil || enabled != 0 {
			return "a program uses it through " + vf.driver
		}
	}
	return ""
}

// rdmaUserOf returns what uses the VF's RDMA device, or "". Such a program needs neither an IP address nor vfio-pci.
func (p *provisioner) rdmaUserOf(vf *virtFn, rdmaUsers func() (map[string]uint64, error)) string {
	d, err := rdma.Sysfs(p.sysfs.root).Of(vf.addr, "")
	switch {
	case err != nil:
		return err.Error()
	case d.Name == "":
		return ""
	case !p.sysfs.has(vf.addr, "infiniband", d.Name):
		return fmt.Sprintf("its RDMA device %s is not in the host's network namespace", d.Name)
	}
	switch users, err := rdmaUsers(); {
	case err != nil:
		return fmt.Sprintf("the users of its RDMA device %s are unknown: %v", d.Name, err)
	case users[d.Name] > 0:
		return "a program uses its RDMA device " + d.Name
	}
	return ""
}

// checkUnusedByNode returns an error if the node uses the VF's interface. Any global address counts, because the VF
// may serve the node's storage without being in a pool.
func (p *provisioner) checkUnusedByNode(vf *virtFn, view *hostnet.View) error {
	reason := view.Reason(vf.netdev.index)
	addressing, err := p.kernel.Addressing(vf.netdev.index)
	if err != nil {
		return fmt.Errorf("read the addresses of %s: %w", vf.netdev.name, err)
	}
	for _, a := range addressing.Addresses {
		if reason == "" && a.Local.IsGlobalUnicast() {
			reason = "has the address " + a.Local.String()
		}
	}
	if reason == "" {
		return nil
	}
	return fmt.Errorf("the node uses VF %d: %s %s; remove that configuration first", vf.id, vf.netdev.name, reason)
}

// checkNotWithdrawn returns an error if a resize of the PF at the address is pending.
func (m *Manager) checkNotWithdrawn(pfAddr, pfName string) error {
	if m.provisioner.work.withdrawnAt(pfAddr).IsZero() {
		return nil
	}
	return fmt.Errorf("the VFs of its PF %s are recreated as soon as none is in use (resize: WhenFree)", pfName)
}

// checkAvailable refuses a new claim for a VF whose PF is being resized. Otherwise, a queue of pending pods would keep
// the VFs in use indefinitely.
func (d *Device) checkAvailable() error {
	pfAddr, _ := d.manager.sysfs.linkBase(d.Addr, "physfn") // the caller's next step reports a missing VF
	return d.manager.checkNotWithdrawn(pfAddr, d.PFName)
}
