// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package hostdevice

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/internal/agent/device/rescan"
	"github.com/cilium/networkdriver/internal/kernel/driverbind"
	"github.com/cilium/networkdriver/internal/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// A pod with NET_ADMIN can stack a link on its NIC and hide it in a network namespace that outlasts the pod. Nothing tells of that link, and
// it ends with the interface below it: so that is made anew, by binding the NIC's driver again.

// When an interface is made anew.
const (
	// renewAuto is after a pod with a user namespace of its own. The plugin does not learn a pod's capabilities, but any other pod
	// either cannot stack links, or can on each interface of the host.
	renewAuto   = "auto"
	renewAlways = "always"
	renewNever  = "never"
)

// renewal is what an attachment's record has of making its interface anew.
type renewal struct {
	// Spent is the index on the host of the interface that the pod had, and Driver the NIC's; zero until the driver is about to be unbound.
	Spent  int    `json:"spent,omitempty"`
	Driver string `json:"driver,omitempty"`
	// Unpromised is for a record that was made at the attachment's end: its NIC may be one that ADD would have refused.
	Unpromised bool `json:"unpromised,omitempty"`
}

// renewalAfter returns the renewal that is due after the pod, nil for none. The host stands for a pod whose namespace is gone.
func (c *call) renewalAfter(host, pod *nic.Place) (*renewal, error) {
	switch c.node.RenewInterfaces {
	case renewAlways:
		return &renewal{}, nil
	case renewNever:
		return nil, nil
	}
	hosts, hostErr := host.NS.Owner()
	pods, podErr := pod.NS.Owner()
	if err := errors.Join(hostErr, podErr); err != nil || hosts == pods && pod != host {
		return nil, err
	}
	return &renewal{}, nil
}

// rebindable says whether the NIC is of a kind whose driver is known to make the same interface again.
func rebindable(id nic.Identity) bool {
	return id.Physical() && (id.Bus == "pci" || id.Bus == "virtio") && nic.IsDeviceName(id.Device)
}

// checkRenewable says why the driver of a NIC on the host has to stay bound. The caller holds the NIC's lock.
func (c *call) checkRenewable(host *nic.Place, link netlink.Link, r *record) error {
	why, err := c.keepsDriver(host, link, r)
	if err != nil || why == "" {
		return err
	}
	return fmt.Errorf("the interface of NIC %s cannot be made anew, so that a link that a pod hides on it would reach the next one: %s. "+
		"Where pods trust each other or have no NET_ADMIN, say %s: %s in %s on the node", r.NIC, why, fieldRenew, renewNever, c.node.file)
}

func (c *call) keepsDriver(host *nic.Place, link netlink.Link, r *record) (why string, err error) {
	if !rebindable(r.NIC) {
		return "it is no PCI or virtio device", nil
	}
	dir := sysfs.DeviceDir(c.sysfs, r.NIC.Bus, r.NIC.Device)
	if vfs, err := sysfs.Attribute(filepath.Join(dir, "sriov_numvfs")); err == nil && vfs != "0" {
		return "it has " + vfs + " VFs, which would end", nil
	}
	// The VF's driver would get no answer.
	pfs, _ := sysfs.Links(filepath.Join(dir, "physfn"))
	if len(pfs) == 1 {
		if pf, err := host.ByName(pfs[0]); err == nil && pf != nil && pf.Attrs().Flags&net.FlagUp == 0 {
			return "its physical function " + pfs[0] + " is down", nil
		}
	}
	if override, _ := c.busOf(r).Override(r.NIC.Device); override != "" {
		if driver, err := c.busOf(r).Driver(r.NIC.Device); err != nil || driver != override {
			return fmt.Sprintf("its driver_override says %.64q, so that %s would not take it again", override, driver), err
		}
	}
	links, err := sysfs.Links(dir)
	if err != nil {
		return "", fmt.Errorf("list the interfaces of %s: %w", r.NIC, err)
	}
	records, _, err := c.store.list()
	if err != nil {
		return "", err
	}
	others := len(links) > 1
	for _, other := range records {
		others = others || other.BootID == c.boot && other.NIC.Key() == r.NIC.Key() && other.attachment() != r.attachment()
	}
	if others {
		return "its device has other interfaces, which would end", nil
	}
	view, err := hostnet.Scan(hostnet.Kernel{Conn: host.Conn}, nil)
	if err != nil {
		return "", fmt.Errorf("see whether the node itself needs NIC %s: %w", r.NIC, err)
	}
	if reason := view.Configured(link.Attrs().Index); reason != "" {
		return "it " + reason, nil
	}
	return "", nil
}

// renew makes the interface of an attachment's NIC anew if that is due, and goes on from where an interrupted call has left it. The
// caller holds the NIC's lock.
func (c *call) renew(ctx context.Context, host *nic.Place, r *record) error {
	if r.Renewal == nil {
		return nil
	}
	if r.Renewal.Spent == 0 {
		link, err := c.fetch(ctx, host, r)
		if link == nil || err != nil {
			return err // without an interface, what was stacked on it has ended
		}
		if r.Renewal.Driver, err = c.busOf(r).Driver(r.NIC.Device); err != nil {
			return fmt.Errorf("NIC %s: %w", r.NIC, err)
		}
		r.Renewal.Spent = link.Attrs().Index
	}
	link, err := host.Find(r.NIC, nil)
	if err != nil {
		return err
	}
	begun, waived := link == nil || link.Attrs().Index != r.Renewal.Spent, c.node.RenewInterfaces == renewNever
	if !begun {
		if waived {
			return nil
		}
		if err := c.checkRenewable(host, link, r); err != nil {
			if r.Renewal.Unpromised {
				c.log.Warn("The NIC keeps its interface", "nic", r.NIC.String(), "reason", err)
				return nil
			}
			return errorf(types.ErrTryAgainLater, "%w", err)
		}
		// A NIC of a virtual machine may be a VF, which gets another permanent address at each start of its driver.
		r.NIC.PermMAC = ""
		if err := c.store.save(r); err != nil {
			return errorf(types.ErrIOFailure, "%w", err)
		}
		c.log.Info("The NIC's interface is made anew", "nic", r.NIC.String(), "driver", r.Renewal.Driver)
	}
	bound, err := c.busOf(r).Rebind(r.NIC.Device, r.Renewal.Driver, begun)
	if err == nil && bound {
		err = c.awaitInterface(ctx, host, r)
	}
	switch {
	case err != nil && waived:
		c.log.Warn("The NIC has no interface, and is not waited for any longer", "nic", r.NIC.String(), "error", err)
	case err != nil:
		return errorf(types.ErrTryAgainLater, "make the interface of NIC %s anew: %w", r.NIC, err)
	}
	return nil
}

func (c *call) busOf(r *record) driverbind.Bus {
	return driverbind.Bus{Name: r.NIC.Bus, Root: c.sysfs, Write: sysfs.SetAttribute}
}

// finishRenewals ends the attachments whose end was interrupted while their NICs may have had no driver, and says whether there were any. It may
// have been an ADD that did it, and no DEL comes for them then.
func (c *call) finishRenewals(ctx context.Context, host *nic.Place) (found bool, err error) {
	records, _, err := c.store.list()
	for _, r := range records {
		if r.Renewal != nil && r.Renewal.Spent != 0 {
			found, err = true, errors.Join(err, c.endRecord(ctx, host, r.attachment(), r))
		}
	}
	return found, err
}

// awaitInterface waits for the interface that the driver makes, and for udev to name it.
func (c *call) awaitInterface(ctx context.Context, host *nic.Place, r *record) error {
	err := driverbind.AwaitInterface(ctx, r.Renewal.Driver, func() (bool, error) {
		return sysfs.Linkless(sysfs.DeviceDir(c.sysfs, r.NIC.Bus, r.NIC.Device)) == "", nil
	})
	if err != nil {
		return err
	}
	return rescan.AwaitName(ctx, r.State.Name, func() (string, error) {
		link, err := host.Find(r.NIC, nil)
		if link == nil || err != nil {
			return "", err
		}
		return link.Attrs().Name, nil
	})
}
