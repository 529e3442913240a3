// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package conformance

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/driverbind"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

// Kernel is what a [Host] needs from its machine. It is a model in tests.
type Kernel interface {
	nic.Kernel
	// NewNamespace is [netnamespace.New].
	NewNamespace() (*netnamespace.Namespace, error)
	// Connect returns a way to send frames between two interfaces of a namespace. The frames go to the receiver's
	// address, or to filter if that is not nil. The receiver then adds that address.
	Connect(ns *netnamespace.Namespace, from, to *netlink.LinkAttrs, filter net.HardwareAddr) (Connection, error)
}

// Mover is the part of links.Mover that a [Host] uses.
type Mover interface {
	HostIndex(ctx context.Context, dev types.Device) (int, error)
	Attach(
		ctx context.Context, netns string, dev types.Device, index int, cfg types.DeviceConfig, undo func(),
	) (*types.Attachment, error)
	Detach(ctx context.Context, netns string, dev types.Device) error
}

// Host is the [Node] that the calling process runs on. Its pod is a network namespace that only this process holds, so
// the kernel returns the devices if the process dies.
type Host struct {
	log    *slog.Logger
	kernel Kernel
	sysfs  string
	mover  Mover
	pod    *netnamespace.Namespace
}

// NewHost returns a Host. sysfs is the mount point of the host's sysfs. The caller closes the Host.
func NewHost(log *slog.Logger, sysfs string, mover Mover) (*Host, error) {
	return NewHostOn(linux{}, log, sysfs, mover)
}

// NewHostOn is [NewHost] for the given kernel.
func NewHostOn(kernel Kernel, log *slog.Logger, sysfs string, mover Mover) (*Host, error) {
	pod, err := kernel.NewNamespace()
	if err != nil {
		return nil, fmt.Errorf("create a network namespace: %w", err)
	}
	return &Host{log: log, kernel: kernel, sysfs: sysfs, mover: mover, pod: pod}, nil
}

// Close destroys the network namespace.
func (h *Host) Close() error {
	h.pod.Close()
	return nil
}

// Attach implements [Node].
func (h *Host) Attach(ctx context.Context, d device.Extended, cfg types.DeviceConfig) error {
	if d.Link().IsZero() && !cfg.RDMA {
		return nil
	}
	index, err := h.mover.HostIndex(ctx, d)
	if err == nil {
		_, err = h.mover.Attach(ctx, h.pod.OwnPath(), d, index, cfg, nil)
	}
	return err
}

// Detach implements [Node].
func (h *Host) Detach(ctx context.Context, d device.Extended) error {
	return h.mover.Detach(ctx, h.pod.OwnPath(), d)
}

// State implements [Node].
func (h *Host) State(ctx context.Context, dev device.Extended) (State, error) {
	state := State{Properties: map[string]string{}}
	host, err := nic.OpenIn(h.kernel, h.log, nic.OwnNamespace, h.sysfs)
	if err != nil {
		return state, err
	}
	defer host.Close()
	d := dev.Info()
	mac, err := readLink(host, dev.Link(), &state)
	if err != nil || d.PCI.Address == "" {
		return state, err
	}
	bus := driverbind.Bus{Name: "pci", Root: h.sysfs}
	state.Properties["driver"], err = bus.Driver(d.PCI.Address)
	if err != nil {
		return state, err
	}
	state.Properties["driver_override"], err = bus.Override(d.PCI.Address)
	if err != nil {
		return state, err
	}
	rdmaDevice, err := rdma.Sysfs(h.sysfs).Of(d.PCI.Address, d.KernelIfName)
	state.Properties["RDMA device"] = rdmaDevice.Name
	if err != nil || d.VF.PFName == "" {
		return state, err
	}
	return state, nicdriver.Retry(ctx, func() error { return readVFEntry(host, bus, d.VF, mac, state.Properties) })
}

// readLink adds the state of an interface, if it is on the host, and returns its MAC address.
func readLink(host *nic.Place, id nic.Identity, state *State) (mac string, _ error) {
	if id.IsZero() {
		return "", nil
	}
	link, err := host.Find(id, nil)
	if link == nil || err != nil {
		return "", err
	}
	state.Settings, err = host.Settings(link)
	if err != nil {
		return "", err
	}
	now := nic.Read(link)
	if address := link.Attrs().HardwareAddr; link.Attrs().EncapType == "infiniband" && len(address) > guidLen {
		now.MAC = address[len(address)-guidLen:].String() // the rest changes whenever the interface is recreated
	}
	text, err := json.Marshal(now)
	state.Properties["interface"] = string(text)
	return now.MAC, err
}

// guidLen is the length of an InfiniBand GUID in bytes.
const guidLen = 8

// vfAttributes names the attributes of a VF table entry that hold settings.
var vfAttributes = map[uint16]string{
	nl.IFLA_VF_VLAN_LIST: "VLAN", nl.IFLA_VF_RATE: "rates", nl.IFLA_VF_SPOOFCHK: "spoof check",
	nl.IFLA_VF_LINK_STATE: "link state", nl.IFLA_VF_TRUST: "trust",
}

// readVFEntry adds the VF's entry in the VF table. It keeps the raw values, so that a bug in the decoder under test
// cannot affect the comparison.
func readVFEntry(host *nic.Place, bus driverbind.Bus, vf device.VF, mac string, state map[string]string) error {
	pf, err := host.ByName(vf.PFName)
	if err != nil {
		return err
	} else if pf == nil {
		return fmt.Errorf("PF %s is not in the host's network namespace", vf.PFName)
	}
	driver, err := bus.Driver(pf.Attrs().ParentDev)
	if err != nil {
		return err
	}
	msg, err := host.VFTable(pf.Attrs().Index)
	if err != nil {
		return err
	}
	table, err := rtlink.ParseVFs(msg, func(a []syscall.NetlinkRouteAttr) ([]syscall.NetlinkRouteAttr, error) { return a, nil })
	if table == nil || err != nil {
		return err
	}
	if table[vf.Index] == nil {
		return fmt.Errorf("PF %s does not report VF %d: %w", vf.PFName, vf.Index, unix.EAGAIN)
	}
	for _, a := range table[vf.Index] {
		if name := vfAttributes[a.Attr.Type]; name != "" {
			state["VF "+name] = fmt.Sprintf("%x", a.Value)
		} else if a.Attr.Type == nl.IFLA_VF_MAC {
			address := net.HardwareAddr(nl.DeserializeVfMac(a.Value).Mac[:6]).String()
			if address == mac && nicdriver.MirrorsVFAddress(driver) {
				address = make(net.HardwareAddr, 6).String() // the PF adds and drops this copy by itself
			}
			state["VF MAC address"] = address
		}
	}
	return nil
}
