// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
	"github.com/cilium/networkdriver/pkg/problem"
)

// HostIndex returns the index of the device's link on the host, or 0 if the link is not there. The kernel does not
// reuse an index for another link until the node reboots.
func (m *Mover) HostIndex(ctx context.Context, dev types.Device) (int, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	host, err := m.OpenHost()
	if err != nil {
		return 0, err
	}
	defer host.Close()
	link, err := host.Find(dev.Link(), nil)
	if err != nil || link == nil {
		return 0, err
	}
	return link.Attrs().Index, nil
}

// Attach moves the device's link from the host into the network namespace at netnsPath, sets the configured name and
// MTU, and brings the link up. Without a configured name, the link keeps its name. Attach is idempotent: a link that is
// already in the pod gets its name and state again, but keeps the MTU that the pod may have set. The caller fills in
// the attachment's SandboxID. The link of a [device.Deferred] device is created in the pod, and deleted after a failure.
//
// If the configuration requests RDMA, the RDMA device moves too. If the device has no link, only the RDMA device moves.
//
// For a hardware device, Attach moves the link only if it still has the given index, as returned by [Mover.HostIndex].
//
// Attach removes alternative names that conflict with names in the pod, and [Mover.Detach] restores them. When Attach
// fails, the link is back on the host with its original name, MTU, MAC address, alternative names and state. The error
// is or wraps [*NameTakenError], [ErrLinkGone], [ErrLinkReplaced], [ErrHostNamespace] or the kernel's error.
// See also [ErrPodConflict].
//
// If Attach fails after it has begun to move the link, it calls undo before the link returns to the host. undo may be
// nil.
func (m *Mover) Attach(
	ctx context.Context, netnsPath string, dev types.Device, index int, config types.DeviceConfig, undo func(),
) (*types.Attachment, error) {
	if undo == nil {
		undo = func() {}
	}
	config = routing.Silenced(config)
	needsOwnMAC := func(err error) bool { return config.MACIsDerived && errors.Is(err, ErrPodConflict) && refusesMAC(err) }
	att, err := m.attach(ctx, netnsPath, dev, index, config, func(err error) {
		if !needsOwnMAC(err) { // The second attempt needs the device as it is, in its VLAN.
			undo()
		}
	})
	if needsOwnMAC(err) {
		m.log.Warn("A device keeps its own MAC address instead of that of its pod's predecessor",
			"device", dev.IfName(), "error", err)
		config.MAC = ""
		att, err = m.attach(ctx, netnsPath, dev, index, config, func(error) { undo() })
	}
	if err != nil {
		return nil, fmt.Errorf("attach device %s: %w", dev.IfName(), err)
	}
	return att, nil
}

func (m *Mover) attach(
	ctx context.Context, netnsPath string, dev types.Device, index int, config types.DeviceConfig, beforeReturn func(error),
) (*types.Attachment, error) {
	podIfName := config.LinkName()
	id := dev.Link()
	if id.IsZero() && !config.RDMA {
		return nil, errors.New("it has no link")
	}
	if podIfName != "" {
		if err := types.ValidatePodIfName(podIfName); err != nil {
			return nil, err
		}
	}
	host, err := m.OpenHost()
	if err != nil {
		return nil, err
	}
	defer host.Close()
	pod, err := m.openPod(netnsPath, host.NS.ID)
	if err != nil {
		return nil, err
	}
	defer pod.Close()
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	if id.IsZero() {
		if err := m.enterRDMA(host, pod, dev, "", config); err != nil {
			return nil, err
		}
		return &types.Attachment{}, nil
	}
	if device.Deferred(dev) != nil {
		// If that is not possible, an earlier release may have left the link on the host.
		if att, err := m.createAndConfigure(host, pod, dev, config); !errors.Is(err, ErrLinkGone) {
			return att, err
		}
	}
	link, err := host.Find(id, nil)
	if err != nil {
		return nil, err
	}
	if link == nil {
		att, err := m.configureInPod(pod, dev, config)
		if err == nil {
			err = m.enterRDMA(host, pod, dev, att.IfName, config)
		}
		return att, err
	}
	if id.Physical() && link.Attrs().Index != index {
		return nil, ErrLinkReplaced
	}
	name := podIfName
	if name == "" {
		name = link.Attrs().Name
	}
	if taken, err := pod.ByName(name); err != nil {
		return nil, err
	} else if taken != nil {
		return nil, problem.InterfaceNameTaken.Wrap(&NameTakenError{Name: name})
	}

	before := m.targetFor(dev.IfName(), id, nic.Read(link))
	if !isIPoIB(link) {
		before.index = link.Attrs().Index
	}
	att, err := m.moveWithRDMA(host, pod, link, name, dev, config)
	if err == nil {
		return att, nil
	}
	beforeReturn(err)
	// Whatever is left in the pod carries no traffic, so a failure to remove it does not stop the link's return to the
	// host.
	undoErr := errors.Join(m.moveBack(host, pod, before), m.removeLeftovers(host, pod, dev, config))
	if undoErr == nil {
		undoErr = m.returnRDMA(host, pod, dev, before)
	}
	if undoErr != nil {
		// Only undoErr is wrapped: this is a problem of the node, even if the pod caused the first failure.
		return nil, fmt.Errorf("%v; returning the link to the host failed too: %w", err, undoErr)
	}
	return nil, err
}

// moveAndConfigure moves the link into the pod and configures it there.
func (m *Mover) moveAndConfigure(
	host, pod *nic.Place, link netlink.Link, name string, dev types.Device, config types.DeviceConfig,
) (*types.Attachment, error) {
	if _, err := m.tune(host, link, dev, config); err != nil {
		return nil, err
	}
	if err := m.moveIn(host, pod, link, name, dev, config); err != nil {
		return nil, err
	}
	// The name was free and the kernel accepted it, so the name identifies the link even if its index has changed.
	link, err := pod.ByName(name)
	if err == nil && link == nil {
		err = fmt.Errorf("link %q disappeared after it was moved into the pod", name)
	}
	if err != nil {
		return nil, err
	}
	if config.Bond != nil {
		return m.joinBond(pod, link, dev, config)
	}
	if config.InPod() == nil {
		return attachment(pod.NS.Path, link, nil), nil
	}
	if err := m.bringUp(pod, link, dev, config, false); err != nil {
		return nil, err
	}
	return m.describeAttachment(pod, link)
}

// bringUp brings a link up in the pod and configures it. If resuming is true, an earlier attempt may have applied a
// part of the configuration.
func (m *Mover) bringUp(
	pod *nic.Place, link netlink.Link, dev types.Device, config types.DeviceConfig, resuming bool,
) error {
	attrs := link.Attrs()
	if err := m.applyLinkSettings(pod, link, config.LinkSettings()); err != nil {
		return err
	}
	if err := routing.JoinGatewayGroup(pod, *attrs, config, resuming); err != nil {
		return err
	}
	config = routing.WithKeptAddresses(m.log, dev, config)
	if err := m.setSysctls(pod, *attrs, dev, config); err != nil {
		return err
	}
	if err := setInterfaceID(pod, *attrs, config.SLAAC()); err != nil {
		return err
	}
	hasPrimary := !m.IsTemporary(pod.NS.Path)
	if hasPrimary {
		if err := m.router.ProtectCluster(pod, attrs.Index, config, resuming); err != nil {
			return err
		}
	}
	if err := pod.ChangeInPlace(attrs.Index, rtlink.Change{Flags: unix.IFF_UP, Mask: unix.IFF_UP}); err != nil {
		return fmt.Errorf("bring link %q up in %s: %w", attrs.Name, pod.NS.Path, err)
	}
	if err := m.router.Configure(pod, link, dev, config, resuming); err != nil || !hasPrimary {
		return err
	}
	host, err := m.OpenHost()
	if err != nil {
		return err
	}
	defer host.Close()
	return m.router.KeepPrimary(host, pod, dev.Link().Kind, attrs.Index)
}

// describeAttachment returns the attachment of a link, including its current addresses. Member 0 of a bond stands for
// the bond, and a link that KubeVirt has bridged stands for the guest.
func (m *Mover) describeAttachment(pod *nic.Place, link netlink.Link) (*types.Attachment, error) {
	bond, err := bondOwnedBy(pod, link)
	if err != nil {
		return nil, err
	}
	memberIndex := 0
	if bond != nil {
		memberIndex = link.Attrs().Index
		link = bond
	}
	guest, err := packet.Guest(pod.Conn, link)
	if err != nil {
		return nil, err
	}
	shown := link
	if guest != nil {
		shown = guest
	}
	ips, learned, err := addresses(pod, shown.Attrs().Index)
	if err != nil {
		return nil, err
	}
	att := attachment(pod.NS.Path, shown, ips)
	att.IfIndex = link.Attrs().Index
	att.MemberIndex = memberIndex
	att.Learned = learned
	return att, nil
}

// moveIn moves the link with one request, which also brings the link up unless it must be configured first. The kernel
// checks names late: it refuses the move if an alternative name exists in the target namespace, but it refuses a rename
// only after it has moved the link.
func (m *Mover) moveIn(
	host, pod *nic.Place, link netlink.Link, name string, dev types.Device, config types.DeviceConfig,
) error {
	attrs := link.Attrs()
	if slices.Contains(attrs.AltNames, name) {
		if err := host.RemoveAltName(attrs.Index, name); err != nil {
			return err
		}
	}
	if err := host.RemoveXDP(link); err != nil {
		m.log.Warn("Cannot detach the host's XDP program; it stays on the interface in the pod",
			"interface", attrs.Name, "error", err)
	}
	into := rtlink.Change{To: pod.NS, MTU: config.MTU(), Name: name, Flags: unix.IFF_UP, Mask: unix.IFF_UP}
	if config.InPod() != nil || config.Bond != nil {
		into.Flags = 0
	}
	if mac, err := net.ParseMAC(config.MAC); err == nil && !slices.Equal(mac, attrs.HardwareAddr) {
		into.MAC = mac
	}
	if device.Deferred(dev) != nil {
		// With an earlier alias, the next run of the agent would accept a link that lacks the other settings.
		into.Alias = new(dev.Link().Alias)
		into.Group = new(uint32(0))
	}
	crashpoint.Here(crashpoint.AttachBefore)
	sent := time.Now()
	err := host.Change(attrs.Index, into)
	crashpoint.Here(crashpoint.AttachMoved)
	if errors.Is(err, unix.EEXIST) {
		removed, altErr := host.RemoveTakenAltNames(pod, link)
		if altErr != nil {
			return altErr
		}
		if removed {
			err = host.Change(attrs.Index, into)
		}
	}
	if err != nil && attrs.ParentDev != "" {
		if moved, _ := pod.Find(nic.Identity{Bus: attrs.ParentDevBus, Device: attrs.ParentDev}, nil); moved != nil {
			into.To = nil
			err = retryAfterMove(pod, moved.Attrs().Index, into, err, sent)
		}
	}
	switch {
	case errors.Is(err, unix.EEXIST):
		return problem.InterfaceNameTaken.Wrap(&NameTakenError{Name: name})
	case err != nil:
		return fmt.Errorf("move link %q into %s as %q and bring it up: %w", attrs.Name, pod.NS.Path, name, err)
	}
	return nil
}

// linkChanger changes the links of one network namespace.
type linkChanger interface {
	ChangeInPlace(index int, change rtlink.Change) error
	AwaitMAC(index int, mac net.HardwareAddr) error
}

// retryAfterMove repeats a change that the NIC's driver refused after the link had moved. If a retry cannot help, it
// returns the refusal.
func retryAfterMove(pod linkChanger, index int, change rtlink.Change, refusal error, sent time.Time) error {
	switch {
	case change.MAC != nil && errors.Is(refusal, unix.EAGAIN) && nicdriver.IsPending(refusal, sent):
		if err := pod.AwaitMAC(index, change.MAC); err != nil {
			return err
		}
		change.MAC = nil
	case nicdriver.IsTransient(refusal):
		// The driver is still recovering from a reset, as iavf is after a change of VLAN.
	case change.MAC != nil && nicdriver.MayNeedVFReset(refusal):
		for _, flags := range []uint32{unix.IFF_UP, 0} { // the driver resets the VF when the link goes down
			if err := pod.ChangeInPlace(index, rtlink.Change{Flags: flags, Mask: unix.IFF_UP}); err != nil {
				return errors.Join(refusal, err)
			}
		}
	default:
		return refusal
	}
	return pod.ChangeInPlace(index, change)
}

// moveBack returns a link to the host from the pod, or restores it if it has not left yet. A new link that has replaced
// it in the meantime is left unchanged.
func (m *Mover) moveBack(host, pod *nic.Place, to restoreTarget) error {
	link, err := pod.Find(to.id, nil)
	if err != nil {
		return err
	}
	if link != nil {
		link, err = host.MoveToHost(pod, link, to.id, to.want)
	} else {
		link, err = host.Find(to.id, nil)
		if link != nil && to.id.Physical() && to.index != 0 && link.Attrs().Index != to.index {
			return ErrLinkReplaced
		}
	}
	if err != nil {
		return err
	}
	if link == nil {
		return ErrLinkGone
	}
	return m.restore(host, link, to)
}

// configureInPod names a link that is already in the pod, brings it up and adds the configuration that it lacks.
func (m *Mover) configureInPod(pod *nic.Place, dev types.Device, config types.DeviceConfig) (*types.Attachment, error) {
	name := config.LinkName()
	link, err := pod.Find(dev.Link(), nil)
	if err != nil {
		return nil, err
	}
	if link == nil {
		return nil, ErrLinkGone
	}
	if config.Bond != nil {
		return m.joinBond(pod, link, dev, config)
	}
	attrs := link.Attrs()
	want := rtlink.Change{Flags: unix.IFF_UP, Mask: unix.IFF_UP}
	if name != "" && attrs.Name != name {
		taken, err := pod.ByName(name)
		if err != nil {
			return nil, err
		}
		if taken != nil && taken.Attrs().Index != attrs.Index {
			return nil, problem.InterfaceNameTaken.Wrap(&NameTakenError{Name: name})
		}
		if slices.Contains(attrs.AltNames, name) {
			if err := pod.RemoveAltName(attrs.Index, name); err != nil {
				return nil, err
			}
		}
		want.Name, attrs.Name = name, name
	}
	if want.Name != "" || attrs.RawFlags&unix.IFF_UP == 0 {
		if err := pod.ChangeInPlace(attrs.Index, want); err != nil {
			return nil, fmt.Errorf("name link %q and bring it up in %s: %w", attrs.Name, pod.NS.Path, err)
		}
	}
	if config.InPod() != nil {
		if err := m.bringUp(pod, link, dev, config, true); err != nil {
			return nil, err
		}
	}
	return m.describeAttachment(pod, link)
}
