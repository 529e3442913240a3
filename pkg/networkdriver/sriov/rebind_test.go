// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

func TestRebind(t *testing.T) {
	unbind := func(node *tree) {
		require.NoError(node.tb, node.writeSysfs(node.path(bus, vfAddr, "driver/unbind"), vfAddr))
	}
	choose := func(node *tree) { node.write(filepath.Join(bus, vfAddr, "driver_override"), v2alpha1.DriverVFIO) }
	for name, c := range map[string]struct {
		meanwhile          func(*tree)
		resume, searchedAt bool
		driver, refusal    string
	}{
		"at once":                  {searchedAt: true, driver: "igbvf"},
		"cut short":                {meanwhile: unbind, resume: true, searchedAt: true, driver: "igbvf"},
		"done":                     {resume: true, driver: "igbvf"},
		"driver unloaded":          {meanwhile: func(n *tree) { unbind(n); n.remove("bus/pci/drivers/igbvf") }, resume: true, refusal: "modprobe igbvf"},
		"on its way to another":    {meanwhile: func(n *tree) { unbind(n); choose(n) }, resume: true},
		"at another":               {meanwhile: func(n *tree) { unbind(n); n.bind(vfAddr, v2alpha1.DriverVFIO) }, resume: true, driver: v2alpha1.DriverVFIO},
		"another chosen already":   {meanwhile: choose, driver: "igbvf", refusal: `its driver_override says "vfio-pci"`},
		"PF down":                  {meanwhile: func(n *tree) { n.kernel.ports = map[int]PortState{n.indexOf(pfAddr): {}} }, driver: "igbvf", refusal: "is down"},
		"the node's own":           {meanwhile: func(n *tree) { n.kernel.routes = []int{n.indexOf(vfAddr)} }, driver: "igbvf", refusal: "carries a default route"},
		"recreated before its pod": {meanwhile: func(n *tree) { n.remake(vfAddr, "eth3") }, searchedAt: true, driver: "igbvf"},
		"gone":                     {meanwhile: func(n *tree) { n.remove(filepath.Join(bus, vfAddr)) }, resume: true},
	} {
		t.Run(name, func(t *testing.T) {
			node := newVFIONode(t)
			_, d, pf := rebindable(t, node)
			dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(1001)))
			require.NoError(t, err)
			if c.meanwhile != nil {
				c.meanwhile(node)
			}
			var index int
			if node.driverOf(vfAddr) == "igbvf" {
				index = node.indexOf(vfAddr)
			}
			err = dev.Rebind(t.Context(), device.RebindOptions{Resume: c.resume})
			if c.refusal != "" {
				require.ErrorContains(t, err, c.refusal)
			} else {
				require.NoError(t, err)
			}
			require.Equal(t, c.driver, node.driverOf(vfAddr))
			require.Equal(t, 1001, node.kernel.vfs[pf][0].VLAN, "no release follows")
			if c.driver == "igbvf" {
				require.Equal(t, c.searchedAt, node.indexOf(vfAddr) != index)
			}
		})
	}
}

// A link that a pod has stacked on the old interface must not send outside the VLAN, and a network manager must not find
// the new interface inside it.
func TestVFLeavesItsVLANBetweenDrivers(t *testing.T) {
	for name, c := range map[string]struct {
		vfio, refused, unbinding, givesUp bool
		atBind                            int
	}{
		"rebind":                            {},
		"rebind, the caller gives up":       {givesUp: true},
		"rebind, the PF refuses":            {refused: true, atBind: 1001},
		"rebind, after an earlier unbind":   {unbinding: true, atBind: 1001},
		"vfio-pci":                          {vfio: true},
		"vfio-pci, the PF refuses":          {vfio: true, refused: true, atBind: 1001},
		"vfio-pci, after an earlier unbind": {vfio: true, unbinding: true, atBind: 1001},
	} {
		cfg := withVLAN(1001)
		if c.vfio {
			cfg = onVFIO(1001)
		}
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := newVFIONode(t)
				m, d, pf := rebindable(t, node)
				dev, err := devicetest.From(d.Setup(t.Context(), cfg))
				require.NoError(t, err)
				if c.unbinding {
					require.NoError(t, node.writeSysfs(node.path(bus, vfAddr, "driver/unbind"), vfAddr))
				}
				node.kernel.setVLAN = func(int, int, VFSettings) error {
					if c.refused && node.driverOf(vfAddr) == "" {
						return unix.EPERM
					}
					return nil
				}
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				vlans := map[string]int{}
				m.sysfs.write = func(path, value string) error {
					vlans[filepath.Base(path)] = node.kernel.vfs[pf][0].VLAN
					if c.givesUp {
						cancel()
					}
					return node.writeSysfs(path, value)
				}
				if !c.vfio {
					opts := device.RebindOptions{Releasing: &cfg}
					opts.Resume = c.unbinding
					if err := dev.Rebind(ctx, opts); !c.givesUp {
						require.NoError(t, err)
					}
					synctest.Wait()
				}
				require.NoError(t, node.release(t.Context(), dev, cfg))
				want := map[string]int{"unbind": 1001, "bind": c.atBind}
				if c.unbinding {
					delete(want, "unbind")
				}
				require.Subset(t, vlans, want)
				require.Equal(t, "igbvf", node.driverOf(vfAddr))
				require.Zero(t, node.kernel.vfs[pf][0].VLAN)
			})
		})
	}
}

// A VF stays published if its driver fails to bind again, and the next attempt binds it.
func TestRebindIsRepeated(t *testing.T) {
	node := newVFIONode(t)
	m, d, _ := rebindable(t, node)
	dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(1001)))
	require.NoError(t, err)
	m.sysfs.write = func(path, value string) error {
		if strings.HasSuffix(path, "/bind") {
			return unix.ENOMEM
		}
		return node.writeSysfs(path, value)
	}
	require.ErrorIs(t, dev.Rebind(t.Context(), device.RebindOptions{}), unix.ENOMEM)
	devices, _ := node.scan(m)
	require.Contains(t, devices, d.Info().Name)

	m.sysfs.write = node.writeSysfs
	require.NoError(t, dev.Rebind(t.Context(), device.RebindOptions{Resume: true}))
	require.NoError(t, node.release(t.Context(), dev, withVLAN(1001)))
	require.Nil(t, m.drivers.originals.Of(vfAddr))
}

// The journal carries the state that a CNI plugin restored on the VF over to the VF's new interface.
func TestRebindKeepsAddresses(t *testing.T) {
	node := newVFIONode(t)
	m, d, _ := rebindable(t, node)
	dev, err := devicetest.From(d.Setup(t.Context(), types.DeviceConfig{}))
	require.NoError(t, err)
	own := nic.Addressing{Addresses: []nic.Address{{Local: netip.MustParseAddr("10.1.2.5"), PrefixLen: 31, Valid: nic.Forever, Preferred: nic.Forever}}}
	node.kernel.addressing = map[int]nic.Addressing{node.indexOf(vfAddr): own}
	var note []byte
	require.NoError(t, dev.Rebind(t.Context(), device.RebindOptions{Checkpoint: func(next device.Extended) (err error) {
		note, err = next.Encode(device.Journal)
		return err
	}}))

	dev, err = devicetest.From(m.Decode(note, device.Journal))
	require.NoError(t, err)
	require.NoError(t, node.release(t.Context(), dev, types.DeviceConfig{}))
	require.Equal(t, own, node.kernel.addressing[node.indexOf(vfAddr)])
}
