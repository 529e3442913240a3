// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/rescan"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const labVFs = 4

// lab is a real PF of an emulated node, and a manager that runs on it.
type lab struct {
	*Manager
	pfName  string
	pfAddr  string
	pfIndex int

	// mu guards the fields below.
	mu   sync.Mutex
	last types.Snapshot
	// published is closed and replaced by every publication.
	published chan struct{}
}

// startLab runs a manager until the test ends. The PF has no VFs, or four from an earlier run.
func startLab(t testing.TB, log slog.Handler) *lab {
	pf := testenv.LabPF(t)
	l := &lab{pfName: pf, published: make(chan struct{})}
	l.Manager = New(withState(Params{
		Logger:    slog.New(log),
		SysfsPath: "/sys",
		Owners:    ownership.NICs{Dir: nicowner.Dir(t.TempDir())},
		Config: &v2alpha1.SRIOVDeviceManagerConfig{Enabled: true, Ifaces: []v2alpha1.SRIOVDeviceConfig{
			{IfName: pf, VfCount: labVFs}, {IfName: "nosuch0", VfCount: 1},
		}},
	}))
	target, err := os.Readlink(filepath.Join("/sys/class/net", pf, "device"))
	require.NoError(t, err)
	l.pfAddr = filepath.Base(target)
	l.pfIndex, err = nicsysfs.Number(filepath.Join("/sys/class/net", pf, "ifindex"))
	require.NoError(t, err)

	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- l.Run(ctx, l.publish) }()
	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-ended)
	})

	l.waitFor(t, "the VFs and their interfaces", func(devices map[string]*VFDevice, _ map[string]string) bool {
		return len(devices) == labVFs && !slices.ContainsFunc(slices.Collect(maps.Values(devices)),
			func(d *VFDevice) bool { return d.KernelIfaceName == "" })
	})
	return l
}

func (l *lab) publish(s types.Snapshot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last = s
	close(l.published)
	l.published = make(chan struct{})
}

// waitFor waits until the last publication meets the condition. Its timeout is longer than the poll interval.
func (l *lab) waitFor(t testing.TB, what string, ok func(devices map[string]*VFDevice, skipped map[string]string) bool) map[string]*VFDevice {
	t.Helper()
	timeout := time.After(6 * rescan.PollInterval)
	for {
		l.mu.Lock()
		s := l.last
		next := l.published
		l.mu.Unlock()
		devices := map[string]*VFDevice{}
		skipped := map[string]string{}
		for _, d := range s.Devices {
			if dev := d.(*VFDevice); dev.PFName == l.pfName {
				devices[device.InfoOf(d).Name] = dev
			}
		}
		for _, sk := range s.Skipped {
			skipped[sk.Device] = sk.Reason
		}
		if ok(devices, skipped) {
			return devices
		}
		select {
		case <-next:
		case <-timeout:
			t.Fatalf("waited too long for %s; devices: %v, skipped: %v", what, slices.Collect(maps.Keys(devices)), skipped)
		}
	}
}

// device waits until the VF with this index is published with an interface.
func (l *lab) device(t testing.TB, vf int) *VFDevice {
	t.Helper()
	find := func(devices map[string]*VFDevice) *VFDevice {
		for _, d := range devices {
			if d.VFID == vf && d.KernelIfaceName != "" {
				return d
			}
		}
		return nil
	}
	return find(l.waitFor(t, fmt.Sprintf("VF %d", vf), func(devices map[string]*VFDevice, _ map[string]string) bool {
		return find(devices) != nil
	}))
}

// settings reads the VF's table entry, independently of the manager's code.
func (l *lab) settings(t *testing.T, vf int) netlink.VfInfo {
	t.Helper()
	link, err := netlink.LinkByIndex(l.pfIndex)
	require.NoError(t, err)
	for _, info := range link.Attrs().Vfs {
		if info.ID == vf {
			return info
		}
	}
	t.Fatalf("PF %s has no VF %d", l.pfName, vf)
	return netlink.VfInfo{}
}

// bindVF binds the VF to the driver, or unbinds it if driver is empty.
func (l *lab) bindVF(t *testing.T, addr, driver string) {
	t.Helper()
	dir := filepath.Join("/sys/bus/pci/devices", addr)
	if err := nicsysfs.SetAttribute(filepath.Join(dir, "driver/unbind"), addr); !errors.Is(err, fs.ErrNotExist) {
		require.NoError(t, err)
	}
	if driver != "" {
		require.NoError(t, nicsysfs.SetAttribute(filepath.Join(dir, "driver_override"), driver))
		require.NoError(t, nicsysfs.SetAttribute("/sys/bus/pci/drivers_probe", addr))
		require.NoError(t, nicsysfs.SetAttribute(filepath.Join(dir, "driver_override"), "\n"))
	}
}
