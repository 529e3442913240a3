// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/driverbind"
	"github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// A pod with NET_ADMIN can stack a link on its NIC and hide that link in a network namespace that outlasts the pod. The
// link cannot be detected, but it is destroyed with the interface below it. The plugin therefore recreates the
// interface by rebinding the NIC's driver.

// These values of renewInterfaces select when an interface is recreated.
const (
	// renewAuto recreates the interface after a pod that has its own user namespace. The plugin cannot see a pod's
	// capabilities, but a rebind would not help after other pods. Such a pod either cannot stack links at all, or can
	// stack them on every interface of the host.
	renewAuto   = "auto"
	renewAlways = "always"
	renewNever  = "never"
)

// rebind is the part of an attachment's record that tracks the recreation of its interface.
type rebind struct {
	// IndexBefore is the host index of the interface that the pod had, and Driver is the NIC's driver. Both are zero
	// until the driver is about to be unbound.
	IndexBefore int    `json:"spent,omitempty"`
	Driver      string `json:"driver,omitempty"`
	// BestEffort is set in a reconstructed record. ADD has not checked that its NIC can be rebound.
	BestEffort bool `json:"unpromised,omitempty"`
}

// rebindAfter returns the rebind that is required after the pod, or nil. If the pod's namespace no longer exists, the
// caller passes the host as the pod.
func (c *call) rebindAfter(host, pod *nic.Place) (*rebind, error) {
	switch c.node.RenewInterfaces {
	case renewAlways:
		return &rebind{}, nil
	case renewNever:
		return nil, nil
	}
	hosts, hostErr := host.NS.Owner()
	pods, podErr := pod.NS.Owner()
	if err := errors.Join(hostErr, podErr); err != nil || (hosts == pods && pod != host) {
		return nil, err
	}
	return &rebind{}, nil
}

// rebindable reports whether the NIC is of a kind whose driver is known to recreate the same interface.
func rebindable(id nic.Identity) bool {
	return id.Physical() && (id.Bus == "pci" || id.Bus == "virtio") && nic.IsDeviceName(id.Device)
}

// checkRebindable returns an error if the driver of a NIC on the host must stay bound. The caller holds the NIC's lock.
func (c *call) checkRebindable(host *nic.Place, link netlink.Link, r *record) error {
	why, err := c.rebindObstacle(host, link, r)
	if err != nil || why == "" {
		return err
	}
	return fmt.Errorf("the interface of NIC %s cannot be recreated, "+
		"so a link that a pod hides on it could reach the next pod: %s. "+
		"If pods trust each other or have no NET_ADMIN, set %s: %s in %s on the node",
		r.NIC, why, fieldRenew, renewNever, c.node.file)
}

// rebindObstacle returns the reason why the NIC's driver must stay bound, or "" if there is none.
func (c *call) rebindObstacle(host *nic.Place, link netlink.Link, r *record) (why string, err error) {
	if !rebindable(r.NIC) {
		return "it is not a PCI or virtio device", nil
	}
	dir := sysfs.DeviceDir(c.sysfs, r.NIC.Bus, r.NIC.Device)
	if vfs, err := sysfs.Attribute(filepath.Join(dir, "sriov_numvfs")); err == nil && vfs != "0" {
		return "it has " + vfs + " VFs, which a rebind would destroy", nil
	}
	// While the PF is down, the VF's driver gets no reply from the PF.
	pfs, _ := sysfs.Links(filepath.Join(dir, "physfn"))
	if len(pfs) == 1 {
		if pf, err := host.ByName(pfs[0]); err == nil && pf != nil && pf.Attrs().Flags&net.FlagUp == 0 {
			return "its physical function " + pfs[0] + " is down", nil
		}
	}
	if override, _ := c.busOf(r).Override(r.NIC.Device); override != "" {
		if driver, err := c.busOf(r).Driver(r.NIC.Device); err != nil || driver != override {
			return fmt.Sprintf("its driver_override is %.64q, so %s could not bind to it again", override, driver), err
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
		if other.BootID == c.boot && other.NIC.Key() == r.NIC.Key() && other.attachment() != r.attachment() {
			others = true
		}
	}
	if others {
		return "its device has other interfaces, which a rebind would destroy", nil
	}
	view, err := hostnet.Scan(hostnet.Kernel{Conn: host.Conn}, nil)
	if err != nil {
		return "", fmt.Errorf("check whether the node itself needs NIC %s: %w", r.NIC, err)
	}
	if reason := view.Configured(link.Attrs().Index); reason != "" {
		return "it " + reason, nil
	}
	return "", nil
}

// rebindDriver recreates the interface of an attachment's NIC if the record requires that, and resumes an interrupted
// rebind. The caller holds the NIC's lock.
func (c *call) rebindDriver(ctx context.Context, host *nic.Place, r *record) error {
	if r.Rebind == nil {
		return nil
	}
	if r.Rebind.IndexBefore == 0 {
		link, err := c.fetch(ctx, host, r)
		if link == nil || err != nil {
			return err // if the interface is gone, its stacked links are gone too
		}
		r.Rebind.Driver, err = c.busOf(r).Driver(r.NIC.Device)
		if err != nil {
			return fmt.Errorf("NIC %s: %w", r.NIC, err)
		}
		r.Rebind.IndexBefore = link.Attrs().Index
	}
	link, err := host.Find(r.NIC, nil)
	if err != nil {
		return err
	}
	begun := link == nil || link.Attrs().Index != r.Rebind.IndexBefore
	waived := c.node.RenewInterfaces == renewNever
	if !begun {
		if waived {
			return nil
		}
		if err := c.checkRebindable(host, link, r); err != nil {
			if r.Rebind.BestEffort {
				c.log.Warn("Not recreating the NIC's interface", "nic", r.NIC.String(), "reason", err)
				return nil
			}
			return errorf(types.ErrTryAgainLater, "%w", err)
		}
		// In a virtual machine, the NIC may be a VF that gets a new permanent address each time its driver starts.
		r.NIC.PermMAC = ""
		if err := c.store.save(r); err != nil {
			return errorf(types.ErrIOFailure, "%w", err)
		}
		c.log.Info("Rebinding the NIC's driver to recreate its interface",
			"nic", r.NIC.String(), "driver", r.Rebind.Driver)
	}
	bound, err := c.busOf(r).Rebind(r.NIC.Device, r.Rebind.Driver, begun, nil)
	if err == nil && bound {
		err = c.awaitInterface(ctx, host, r)
	}
	switch {
	case err != nil && waived:
		c.log.Warn("The NIC has no interface after the driver rebind; no longer waiting for one",
			"nic", r.NIC.String(), "error", err)
	case err != nil:
		return errorf(types.ErrTryAgainLater, "recreate the interface of NIC %s: %w", r.NIC, err)
	}
	return nil
}

func (c *call) busOf(r *record) driverbind.Bus {
	return driverbind.Bus{Name: r.NIC.Bus, Root: c.sysfs, Write: sysfs.SetAttribute}
}

// finishRebinds releases the attachments whose rebind was interrupted, which may have left their NICs without a driver.
// It reports whether there were any. If the interrupted call was an ADD, no DEL follows for those attachments.
func (c *call) finishRebinds(ctx context.Context, host *nic.Place) (found bool, err error) {
	records, _, err := c.store.list()
	for _, r := range records {
		if r.Rebind != nil && r.Rebind.IndexBefore != 0 {
			found = true
			err = errors.Join(err, c.lockAndRelease(ctx, host, r.attachment(), r))
		}
	}
	return found, err
}

// awaitInterface waits for the driver to create the interface, and for udev to name it.
func (c *call) awaitInterface(ctx context.Context, host *nic.Place, r *record) error {
	exists := func() (bool, error) {
		return sysfs.Linkless(sysfs.DeviceDir(c.sysfs, r.NIC.Bus, r.NIC.Device)) == "", nil
	}
	return driverbind.AwaitInterface(ctx, r.Rebind.Driver, exists, r.State.Name, func() (string, error) {
		link, err := host.Find(r.NIC, nil)
		if link == nil || err != nil {
			return "", err
		}
		return link.Attrs().Name, nil
	})
}
