// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

func TestReleaseOfWhatIsGone(t *testing.T) {
	for name, vanish := range map[string]func(node *tree){
		"VF":           func(n *tree) { n.remove("bus/pci/devices/0000:03:10.0") },
		"PF":           func(n *tree) { n.hideNetdev(pfAddr, pfName); n.remove(filepath.Join(bus, pfAddr, "driver")) },
		"PF in vfio":   func(n *tree) { n.hideNetdev(pfAddr, pfName); n.bind(pfAddr, "vfio-pci") },
		"another kind": func(n *tree) { n.remove(filepath.Join(bus, "0000:03:10.0", "physfn")) },
	} {
		t.Run(name, func(t *testing.T) {
			node := newNode(t)
			var log bytes.Buffer
			_, d, _ := discovered(t, node, Params{Logger: slog.New(slog.NewTextHandler(&log, nil))})
			dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(5)))
			require.NoError(t, err)
			vanish(node)
			require.NoError(t, release(t.Context(), dev, withVLAN(5)))
			require.Len(t, node.kernel.changes, 1, "only Prepare's")
			require.Contains(t, log.String(), vf0)
		})
	}
	node := newNode(t)
	_, unprepared, _ := discovered(t, node, Params{})
	require.NoError(t, release(t.Context(), unprepared, types.DeviceConfig{}))
	require.Empty(t, node.kernel.changes, "what is not prepared has nothing to restore")
}

// An agent that sees no PCI devices because a mount is missing must not consider a VF gone, which would leave it in its
// VLAN.
func TestReleaseWithoutSysfs(t *testing.T) {
	for name, missing := range map[string]string{"no sysfs": "", "no bus": "bus/pci", "no list of devices": "bus/pci/devices", "no devices": bus} {
		t.Run(name, func(t *testing.T) {
			node := newNode(t)
			_, d, pf := discovered(t, node, Params{})
			dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(5)))
			require.NoError(t, err)
			away := filepath.Join(t.TempDir(), "away")
			require.NoError(t, os.Rename(node.path(missing), away))
			require.ErrorContains(t, release(t.Context(), dev, withVLAN(5)), "the PCI device")
			require.NoError(t, os.Rename(away, node.path(missing)))
			require.NoError(t, release(t.Context(), dev, withVLAN(5)))
			require.Equal(t, VFSettings{}, node.kernel.vfs[pf][0])
		})
	}
}

// The VF's index and PF are looked up again, not taken from the record.
func TestReleaseResolvesAgain(t *testing.T) {
	node := newNode(t)
	_, d, pf := discovered(t, node, Params{})
	dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(5)))
	require.NoError(t, err)
	node.remove(filepath.Join(bus, pfAddr, "virtfn0"))
	node.symlink("../0000:03:10.0", filepath.Join(bus, pfAddr, "virtfn6"))
	node.kernel.vfs[pf] = map[int]VFSettings{6: {VLAN: 5}, 0: {VLAN: 5}}
	node.rename(pf, "renamed0")
	require.NoError(t, release(t.Context(), dev, withVLAN(5)))
	require.Equal(t, map[int]VFSettings{6: {}, 0: {VLAN: 5}}, node.kernel.vfs[pf])
}

func TestReleaseWarnsOfForeignVLAN(t *testing.T) {
	node := newNode(t)
	var log bytes.Buffer
	_, d, pf := discovered(t, node, Params{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(5)))
	require.NoError(t, err)
	node.kernel.vfs[pf][0] = VFSettings{VLAN: 66}
	require.NoError(t, release(t.Context(), dev, withVLAN(5)))
	require.Equal(t, VFSettings{}, node.kernel.vfs[pf][0])
	require.Contains(t, log.String(), "was changed while a claim had it")
}

// A PF's interface may be moved while its VFs are in use. The release then fails until the VLAN can be removed.
func TestReleaseWithPFOutOfReach(t *testing.T) {
	node := newNode(t)
	_, d, pf := discovered(t, node, Params{})
	tagged, err := devicetest.From(d.Setup(t.Context(), withVLAN(5)))
	require.NoError(t, err)
	link, err := node.kernel.Link(pf)
	require.NoError(t, err)
	node.hideNetdev(pfAddr, pfName)
	// The error must not name the VLAN, because the next claim's pod sees it and may belong to another tenant.
	require.EqualError(t, release(t.Context(), tagged, withVLAN(5)), "free VF 0000:03:10.0: its physical function 0000:03:00.0 has no interface "+
		"in the host's network namespace, so the VF's settings cannot be restored; to fix it: bring ens1f0 back")
	node.showNetdev(link)
	require.NoError(t, release(t.Context(), tagged, withVLAN(5)))
	require.Equal(t, VFSettings{}, node.kernel.vfs[pf][0])

	untagged, err := devicetest.From(d.Setup(t.Context(), types.DeviceConfig{}))
	require.NoError(t, err)
	node.hideNetdev(pfAddr, pfName)
	require.NoError(t, release(t.Context(), untagged, types.DeviceConfig{}), "there is nothing to take off")
}

func TestReleaseFailureIsReported(t *testing.T) {
	node := newNode(t)
	_, d, pf := discovered(t, node, Params{})
	dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(5)))
	require.NoError(t, err)
	node.kernel.setVLAN = func(int, int, VFSettings) error { return unix.EIO }
	require.ErrorIs(t, release(t.Context(), dev, withVLAN(5)), unix.EIO)
	node.kernel.setVLAN = nil
	require.NoError(t, release(t.Context(), dev, withVLAN(5)))
	require.Equal(t, VFSettings{}, node.kernel.vfs[pf][0])
}

// The ethtool settings of the VF's interface are restored to their state before Setup.
func TestReleasePutsSettingsBack(t *testing.T) {
	const addr = "0000:03:10.0"
	ofPod := nic.Settings{"ring sizes": {64, 0, 0, 64}}
	for name, tc := range map[string]struct {
		change func(*tree, *VFDevice) *VFDevice
		back   bool
		log    string
	}{
		"by the pod": {func(_ *tree, d *VFDevice) *VFDevice { return d }, true, ""},
		"VF recreated": {func(n *tree, d *VFDevice) *VFDevice {
			l, _ := n.kernel.Link(n.indexOf(addr))
			n.remake(addr, l.Name)
			n.showNetdev(l)
			return d
		}, false, ""},
		"parked": {func(n *tree, d *VFDevice) *VFDevice {
			n.hideNetdev(addr, "ens1f0v0")
			n.bind(addr, "pci-stub")
			return d
		}, false, ""},
		"not known": {func(_ *tree, d *VFDevice) *VFDevice {
			before := *d
			original := *d.Original
			before.Original = &original
			original.Settings = nil
			return &before
		}, false, "keeps the ethtool settings of a pod"},
	} {
		t.Run(name, func(t *testing.T) {
			node := newNode(t)
			var log bytes.Buffer
			_, d, pf := discovered(t, node, Params{Logger: slog.New(slog.NewTextHandler(&log, nil))})
			index := node.indexOf(addr)
			before, err := node.kernel.Settings(index)
			require.NoError(t, err)
			dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(5)))
			require.NoError(t, err)
			node.kernel.settings[index] = ofPod
			require.NoError(t, tc.change(node, dev.(*VFDevice)).Free(t.Context(), withVLAN(5)))
			if tc.back {
				require.Equal(t, before, node.kernel.settings[index])
			} else {
				require.Equal(t, ofPod, node.kernel.settings[index], "the settings of another interface are not restored")
			}
			require.Equal(t, VFSettings{}, node.kernel.vfs[pf][0])
			require.Equal(t, tc.log != "", strings.Contains(log.String(), "ethtool"), log.String())
			require.Contains(t, log.String(), tc.log)
		})
	}
}

// A VF whose settings cannot be restored is not released, but it still leaves the claim's VLAN.
func TestReleaseWithSettingsThatStay(t *testing.T) {
	node := newNode(t)
	_, d, pf := discovered(t, node, Params{})
	dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(5)))
	require.NoError(t, err)
	node.kernel.restoreErr = errors.New("rule 9 stays")
	require.ErrorContains(t, release(t.Context(), dev, withVLAN(5)), "free VF 0000:03:10.0: rule 9 stays")
	require.Equal(t, VFSettings{}, node.kernel.vfs[pf][0])
	node.kernel.restoreErr = nil
	require.NoError(t, release(t.Context(), dev, withVLAN(5)))
}

// A recreated VF keeps its own settings. The saved settings of the former VF no longer apply.
func TestSettingsOfVFRecreated(t *testing.T) {
	const addr = "0000:03:10.0"
	node := newNode(t)
	_, d, _ := discovered(t, node, Params{})
	dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(5)))
	require.NoError(t, err)
	index := node.indexOf(addr)
	l, err := node.kernel.Link(index)
	require.NoError(t, err)
	node.remake(addr, l.Name)
	node.showNetdev(l)
	recreated := nic.Settings{"ring sizes": {1024, 0, 0, 1024}}
	node.kernel.settings[index] = recreated
	again, err := devicetest.From(dev.Setup(t.Context(), withVLAN(5)))
	require.NoError(t, err)
	require.Equal(t, recreated, again.(*VFDevice).Original.Settings)
}

func TestReleaseRestoresPFsAddress(t *testing.T) {
	const own, admin, foreign = "02:00:00:00:00:03", "02:aa:00:00:00:01", "02:ff:00:00:00:09"
	for name, tc := range map[string]struct {
		was, now, want string
	}{
		"follows the interface":           {own, own, own},
		"none before, own now":            {"", own, own},
		"the pod's, none before":          {"", foreign, ""},
		"the pod's, own before":           {own, foreign, own},
		"the pod's, administrator's was":  {admin, foreign, admin},
		"cleared by a reset of the VF":    {own, "", own},
		"administrator's is still there":  {admin, admin, admin},
		"administrator's, VF's own is on": {admin, own, own},
	} {
		t.Run(name, func(t *testing.T) {
			node := newNode(t)
			_, d, pf := discovered(t, node, Params{})
			node.kernel.vfs[pf][0] = VFSettings{MAC: tc.was}
			dev, err := devicetest.From(d.Setup(t.Context(), types.DeviceConfig{}))
			require.NoError(t, err)
			node.kernel.vfs[pf][0] = VFSettings{MAC: tc.now}
			require.NoError(t, release(t.Context(), dev, types.DeviceConfig{}))
			require.Equal(t, tc.want, node.kernel.vfs[pf][0].MAC)
		})
	}

	node := newNode(t)
	_, d, pf := discovered(t, node, Params{})
	dev, err := devicetest.From(d.Setup(t.Context(), types.DeviceConfig{}))
	require.NoError(t, err)
	node.kernel.vfs[pf][0] = VFSettings{MAC: foreign}
	node.kernel.setMAC = func(string) error { return unix.EINVAL }
	require.NoError(t, release(t.Context(), dev, types.DeviceConfig{}), "a driver that never takes it must not block the device")
	node.kernel.setMAC = func(string) error { return unix.EIO }
	require.ErrorIs(t, release(t.Context(), dev, types.DeviceConfig{}), unix.EIO)
}
