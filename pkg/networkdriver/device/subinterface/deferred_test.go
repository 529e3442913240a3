// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// prepareAgain prepares the pod's device as the executor does.
func (p *pod) prepareAgain() error {
	dev, err := devicetest.From(p.Device.(device.Deferrable).SetupDeferred(p.h.t.Context(), p.Config))
	if err == nil {
		p.Device = dev
	}
	return err
}

func (p *pod) attachTo(netns string) (err error) {
	p.Attachment, err = p.h.mover().Attach(p.h.t.Context(), netns, p.Device, 0, p.Config, nil)
	return err
}

// deferredPod returns a node's second macvlan pod, which is prepared. The first one has come and gone.
func deferredPod(t *testing.T, cfg types.DeviceConfig) *pod {
	h := newHost(t, macvlan)
	h.needs("macvlan")
	if cfg.VLAN() != 0 {
		h.needs("vlan")
	}
	first := &pod{types.Prepared{Device: h.share("bridge", "first", "1"), Config: cfg}, h}
	require.NoError(t, first.prepareAgain())
	require.Contains(t, h.names(), first.Device.KernelIfName(), "only an attempt shows that the parent accepts it")
	require.NoError(t, first.Device.Free(t.Context(), cfg))

	p := &pod{types.Prepared{Device: h.share("bridge", "second", "2"), Config: cfg}, h}
	require.NoError(t, p.prepareAgain())
	require.NotContains(t, h.names(), p.Device.KernelIfName())
	return p
}

// restart replaces the device with what its journal entry holds.
func (p *pod) restart() {
	data, err := device.From(p.Device).Encode(device.Journal)
	require.NoError(p.h.t, err)
	p.h.restartAgent()
	dev, err := devicetest.From(p.h.manager().Decode(data, device.Journal))
	require.NoError(p.h.t, err)
	p.Device = dev
}

func (p *pod) place(netns string) links.Place {
	seen, err := p.h.mover().Locate(p.h.t.Context(), netns, p.Device)
	require.NoError(p.h.t, err)
	return seen.Place
}

func TestDeferredLifeCycle(t *testing.T) {
	for name, vlan := range map[string]int{"untagged": 0, "VLAN": 7} {
		t.Run(name, func(t *testing.T) {
			cfg := network(vlan, 1400)
			cfg.MAC = "02:00:00:00:00:07"
			p := deferredPod(t, cfg)
			h := p.h
			lower := map[int]string{0: "nic0", 7: "nic0.7"}[vlan]
			prepared := h.names()
			for range 2 { // The second sandbox needs no new Setup.
				netns := h.newNamespace()
				require.NoError(t, p.attachTo(netns))
				l := p.link().(*netlink.Macvlan)
				require.Equal(t, h.link(lower).Attrs().Index, l.ParentIndex)
				require.Equal(t, []any{netlink.MACVLAN_MODE_BRIDGE, 1400, cfg.MAC, uint32(0), true},
					[]any{l.Mode, l.MTU, l.HardwareAddr.String(), l.Group, isUp(l.Attrs())})
				require.Empty(t, p.health())

				require.NoError(t, p.attachTo(netns))
				require.Equal(t, l.Index, p.Attachment.IfIndex, "a repeated attach keeps the link")
				require.NoError(t, h.mover().Detach(t.Context(), netns, p.Device))
				require.Equal(t, links.Gone, p.place(netns))
				require.Equal(t, prepared, h.names())
			}
			p.stop()
			require.Equal(t, []string{"nic0", "switch"}, h.names())
		})
	}
}

func TestDeferredPathIsChecked(t *testing.T) {
	p := deferredPod(t, network(0, 1400))
	require.NoError(t, p.drift())
	p.h.setMTU("nic0", 1300)
	require.ErrorContains(t, p.drift(), "has MTU 1300")
	require.Len(t, p.health(), 1)
	netns := p.h.newNamespace()
	require.ErrorIs(t, p.attachTo(netns), links.ErrLinkGone)
	require.ErrorContains(t, p.prepareAgain(), "has MTU 1300")
	p.h.setMTU("nic0", 1500)
	require.NoError(t, p.attachTo(netns))
}

// If the kernel refuses the creation, the next Setup tries it on the host and names the cause.
func TestDeferredCreationFails(t *testing.T) {
	p := deferredPod(t, network(0, 0))
	remove := p.h.addForeign(&netlink.Macvlan{LinkAttrs: p.h.on("nic0", "other"), Mode: netlink.MACVLAN_MODE_PASSTHRU})
	netns := p.h.newNamespace()
	require.ErrorIs(t, p.attachTo(netns), links.ErrLinkGone)
	require.ErrorContains(t, p.prepareAgain(), "macvlan mode passthru")
	remove()
	require.NoError(t, p.prepareAgain())
	require.NoError(t, p.attachTo(netns))
}

func TestDeferredAttachIsUndone(t *testing.T) {
	p := deferredPod(t, network(0, 0))
	netns := p.h.newNamespace()
	testenv.IP(t, netns, "link add net1 type veth peer name peer")
	var taken *links.NameTakenError
	require.ErrorAs(t, p.attachTo(netns), &taken)
	require.Equal(t, links.Gone, p.place(netns))
	testenv.IP(t, netns, "link delete net1")
	require.NoError(t, p.attachTo(netns))
}

// The agent is killed after the creation in the pod, before it can configure the link.
func TestDeferredAfterCrash(t *testing.T) {
	p := deferredPod(t, network(0, 0))
	netns := p.h.newNamespace()
	inPod, err := nic.Open(p.h.k.log, netns, "")
	require.NoError(t, err)
	defer inPod.Close()
	created, err := device.Deferred(p.Device).CreateIn(inPod, p.Config)
	require.NoError(t, err)
	require.Equal(t, links.Gone, p.place(netns), "the link lacks its settings, and must not pass for attached")

	p.restart()
	require.ErrorIs(t, p.attachTo(netns), links.ErrLinkGone)
	require.NoError(t, p.prepareAgain())
	require.NoError(t, p.attachTo(netns))
	leftover, err := inPod.ByName(created.Attrs().Name)
	require.NoError(t, err)
	require.Nil(t, leftover)
}

// A claim's status does not name the parent, so the link could not be created again.
func TestDeferredWithoutJournal(t *testing.T) {
	p := deferredPod(t, network(0, 0))
	require.NoError(t, p.attachTo(p.h.newNamespace()))
	data, err := device.From(p.Device).Encode(device.ClaimStatus)
	require.NoError(t, err)
	p.Device, err = p.h.manager().Decode(data, device.ClaimStatus)
	require.NoError(t, err)
	require.NoError(t, p.h.mover().Detach(t.Context(), p.Attachment.NetNS, p.Device))
	require.NoError(t, p.attachTo(p.h.newNamespace()))
}

func TestDeferredStaysInItsVLAN(t *testing.T) {
	p := deferredPod(t, network(7, 1400))
	p.h.setMTU("nic0", 1300)
	require.ErrorContains(t, p.prepareAgain(), "has MTU 1300")
	require.Contains(t, p.h.names(), "nic0.7")
	require.NotEmpty(t, p.health())
}

// Release 0.5.0 returns every link to the host, and keeps its stored index.
func TestDeferredLinkOnHost(t *testing.T) {
	for _, next := range []string{"attach", "detach"} {
		t.Run(next, func(t *testing.T) {
			p := deferredPod(t, network(0, 0))
			require.NoError(t, p.attachTo(p.h.newNamespace()))
			host, err := p.h.k.openHost()
			require.NoError(t, err)
			defer host.Close()
			_, err = host.Fetch(t.Context(), nic.Search{
				ID: p.Device.Link(), Want: p.Device.HostState(), Named: []string{p.Attachment.NetNS},
			})
			require.NoError(t, err)
			require.Equal(t, links.OnHost, p.place(""))

			p.restart()
			if next == "attach" {
				require.NoError(t, p.attachTo(p.h.newNamespace()))
			} else {
				require.NoError(t, p.h.mover().Detach(t.Context(), "", p.Device))
			}
			require.Equal(t, []string{"nic0", "switch"}, p.h.names())
		})
	}
}
