// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package ptp finds the PTP hardware clock of a device, and decides whether the device's pod may have it.
package ptp

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/clockhold"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/problem"
)

// readOnlySince is the first kernel whose ptp_ioctl needs a writable descriptor to change a clock's pins and outputs
// (commit b4e53b15c04e). The agent cannot detect a backport, because it may not open a clock.
const readOnlySince = "6.15"

// clockPerPort lists the drivers of cards with a separate clock for each port. sysfs cannot show that, because mlx5 and
// bnxt can register one hardware clock once for each port.
var clockPerPort = []string{"e1000e", "i40e", "igb", "igc", "ixgbe"}

var errNoClock = problem.Errorf("clock: the device has no PTP clock").
	Fix("use a class without clock, or a device for which ethtool -T shows one")

// Clocks are the clocks of a node.
type Clocks struct {
	sysfs, kernel   string
	hooked, rebinds bool
	// ask returns the timestamping of a link in a network namespace, or on the host if netns is empty.
	ask func(netns string, link nic.Identity) (unix.EthtoolTsInfo, error)
}

// New returns the clocks of this node. hooked is true if the gate hook is enabled, and rebinds if the agent may
// rebind drivers.
func New(log *slog.Logger, hooked, rebinds bool) Clocks {
	var system unix.Utsname
	_ = unix.Uname(&system) // This fails only for an invalid pointer.
	return Clocks{
		// The mounts below --sysfs-path lack class/ptp, which is the same in each container's own sysfs.
		sysfs: "/sys", kernel: unix.ByteSliceToString(system.Release[:]), hooked: hooked, rebinds: rebinds,
		ask: func(netns string, link nic.Identity) (unix.EthtoolTsInfo, error) {
			return timestamping(log, netns, link)
		},
	}
}

// MayChange reports whether a pod with the configuration can change its clock.
func (c Clocks) MayChange(config types.DeviceConfig) bool {
	if config.Clock != v2alpha1.ClockRead {
		return config.Clock != ""
	}
	kernel, err := version.ParseGeneric(c.kernel)
	return err != nil || kernel.LessThan(version.MustParseGeneric(readOnlySince))
}

// Permit returns why a device that is about to be prepared cannot give its pod the clock that its class asks for.
func (c Clocks) Permit(row *tables.DRAAllocation) error {
	if row.Config.Clock == "" {
		return nil
	}
	if err := c.checkAccess(row); err != nil {
		return err
	}
	if c.MayChange(row.Config) && !c.rebinds {
		return problem.Errorf("clock: the pod could change the clock, and only a driver rebind resets it for the next pod").
			Fix("remove --renew-interfaces=never from the agent")
	}
	// ixgbe has a clock only while its link is up, but always reports hardware timestamps. The attach checks again.
	info, err := c.ask("", row.PreparedDevice.Link())
	if err == nil && info.Phc_index < 0 && info.So_timestamping&unix.SOF_TIMESTAMPING_RAW_HARDWARE == 0 {
		return errNoClock
	}
	return nil
}

// Find returns the present clock of a prepared device, if its pod may have it.
func (c Clocks) Find(row *tables.DRAAllocation) (clockhold.Clock, error) {
	if err := c.checkAccess(row); err != nil {
		return clockhold.Clock{}, err
	}
	dev := device.InfoOf(row.PreparedDevice)
	if own, _ := os.ReadDir(c.pciPath(dev.PCI.Address, "ptp")); len(own) == 1 {
		return clockhold.Identify(c.sysfs, own[0].Name())
	}
	var netns string
	if row.Attachment != nil {
		netns = row.Attachment.NetNS
	}
	info, err := c.ask(netns, row.PreparedDevice.Link())
	switch {
	case err != nil:
		return clockhold.Clock{}, fmt.Errorf("clock: cannot find the device's PTP clock: %w", err)
	case info.Phc_index < 0:
		return clockhold.Clock{}, problem.Errorf("clock: the device has no PTP clock now, and some drivers remove it " +
			"while the interface is down").Fix("recreate the pod")
	case c.MayChange(row.Config):
		return clockhold.Clock{}, sharedError(row.Config, "the clock belongs to another device")
	}
	return clockhold.Identify(c.sysfs, fmt.Sprint("ptp", info.Phc_index))
}

func (c Clocks) checkAccess(row *tables.DRAAllocation) error {
	dev := device.InfoOf(row.PreparedDevice)
	switch refusal := devicefit.Check(row.Config, dev.Fit()).About(devicefit.Clock).Err(); {
	case row.PreparedDevice.Link().IsZero():
		return errNoClock
	case !c.hooked:
		return problem.Errorf("clock: needs the gate hook, without which a container could get another device's clock").
			Fix("set the Helm value agent.gateHook.enabled")
	case refusal != nil:
		return refusal
	case !c.MayChange(row.Config):
	case !devicekind.Of(dev.Manager).OwnsPort:
		return sharedError(row.Config, "the device is "+dev.Noun)
	case !slices.Contains(clockPerPort, dev.PCI.Driver) && c.hasOtherPort(dev.PCI.Address):
		return sharedError(row.Config, "the ports of a card with the driver "+dev.PCI.Driver+" can share one")
	}
	return nil
}

func sharedError(config types.DeviceConfig, cause string) error {
	access := string(config.Clock)
	if config.Clock == v2alpha1.ClockRead {
		access = "before Linux " + readOnlySince + ", a reader can change a clock's pins, so Read"
	}
	return problem.Errorf("clock: %s needs a physical NIC whose clock no other port uses, but %s", access, cause).
		Fix("use such a NIC, or Read on Linux %s or later", readOnlySince)
}

// hasOtherPort reports whether the PCI function's slot has a second network controller, whatever its driver.
func (c Clocks) hasOtherPort(address string) bool {
	const functions, networkClass = 8, "0x02"
	slot, _, _ := strings.Cut(address, ".")
	for function := range functions {
		other := fmt.Sprint(slot, ".", function)
		if class, _ := sysfs.Attribute(c.pciPath(other, "class")); other != address && strings.HasPrefix(class, networkClass) {
			return true
		}
	}
	return false
}

func (c Clocks) pciPath(address, name string) string {
	return filepath.Join(sysfs.DeviceDir(c.sysfs, "pci", address), name)
}

func timestamping(log *slog.Logger, netns string, id nic.Identity) (info unix.EthtoolTsInfo, _ error) {
	place, err := nic.Open(log, cmp.Or(netns, "/proc/thread-self/ns/net"), "")
	if err != nil {
		return info, err
	}
	defer place.Close()
	link, err := place.Find(id, nil)
	if link == nil {
		if err != nil {
			return info, err
		}
		return info, errors.New("its interface has left the network namespace")
	}
	data := make([]byte, binary.Size(info))
	binary.NativeEndian.PutUint32(data, unix.ETHTOOL_GET_TS_INFO)
	if err := place.Ethtool(link.Attrs().Name, data); err != nil {
		return info, err
	}
	_, err = binary.Decode(data, binary.NativeEndian, &info)
	return info, err
}
