// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/dad"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/dhcp"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicehealth"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicehealth/counters"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/drift"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// linkReaders returns the real code of each feature that reads or changes the link of a running pod.
func (p *pod) linkReaders(manager device.Manager) map[string]func(context.Context) error {
	a := p.Attachment
	log := p.h.k.log
	mover := p.h.mover()
	all := []types.Prepared{p.Prepared}
	address := netip.MustParsePrefix("10.0.0.77/24")
	leased := types.DeviceConfig{Joined: &types.Network{DHCP: &v2alpha1.NetworkDHCP{}, Lease: &types.Lease{
		Address: address, Server: address.Addr().Next(), ServerMAC: "02:00:00:00:00:01", Expires: time.Now().Add(time.Hour),
	}}}
	row := &tables.DRAAllocation{PreparedDevice: p.Device, Config: leased, Attachment: a}
	onHost := func(read func() error) error {
		return failure(testenv.InNetNS(p.h.k.netns, func() (any, error) { return nil, read() }))
	}
	return map[string]func(context.Context) error{
		"policy": func(context.Context) error {
			return errors.Join(failure(firewall.Kernel{}.Master(a.NetNS, a.IfIndex)),
				failure(firewall.Kernel{}.Install(a.NetNS, firewall.Table{Interface: a.IfName, Index: a.IfIndex})),
				failure(firewall.Kernel{}.Drops(a.NetNS, a.IfName)))
		},
		"health": func(ctx context.Context) error { _, errs := manager.Examine(ctx, all, true); return errs[0] },
		"carrier": func(context.Context) error {
			return onHost(func() error {
				return failure(devicehealth.Kernel{Logger: log}.FailedLinks([]*tables.DRAAllocation{row}))
			})
		},
		"counters": func(context.Context) error {
			return onHost(func() error {
				host, err := counters.OpenHost(log)
				if err == nil {
					defer host.Close()
					_, _, _, err = host.Link(a.NetNS, a.IfIndex)
				}
				return err
			})
		},
		"drift":  func(ctx context.Context) error { return manager.Check(ctx, all)[0] },
		"routes": func(context.Context) error { return mover.RouteDrift(p.Device, a) },
		"survey": func(context.Context) error {
			return new(drift.Survey).Examine(mover, []drift.Subject{{Prepared: all[0], IsConfigured: true}})[0].Drift
		},
		"location": func(ctx context.Context) error { return failure(mover.Locate(ctx, a.NetNS, p.Device)) },
		"failover": func(context.Context) error { return failure(mover.SteerBond([]*types.Attachment{a}, nil)) },
		"lease": func(context.Context) error {
			return errors.Join(mover.ApplyLease(a, leased), mover.RemoveAddress(a, address))
		},
		"DHCP": func(ctx context.Context) error { return dhcp.NewClient(log, nil).Release(ctx, row) },
		"probe": func(ctx context.Context) error {
			return failure(dad.Prober{Logger: log}.Probe(ctx, a, nil, dad.Timeouts{Carrier: time.Minute}))
		},
	}
}

func failure[T any](_ T, err error) error { return err }

// Whatever vanishes, no feature panics, those that need the link report an error, and the device can be released.
func TestWhateverVanishesUnderPod(t *testing.T) {
	for _, kind := range []string{"macvlan", "bridge"} {
		for _, gone := range []string{"link", "master", "parent", "namespace"} {
			t.Run(kind+" without its "+gone, func(t *testing.T) {
				var p *pod
				var manager device.Manager
				parent := "nic0"
				if kind == "bridge" {
					h := newBridgeHost(t, "")
					p = h.start(h.claim(1, ""))
					manager = h.m
					parent = "br0"
				} else {
					h := newHost(t, macvlan)
					p = h.run("one", "bridge", network(0, 0))
					manager = h.manager()
				}
				netns := p.Attachment.NetNS
				readers := p.linkReaders(manager)
				testenv.IP(t, netns, "link add name guests up type bridge", "link set net1 master guests")
				for name, read := range readers {
					require.NoError(t, read(t.Context()), "the control of %s", name)
				}

				switch gone {
				case "link":
					testenv.IP(t, netns, "link delete net1")
				case "master":
					testenv.IP(t, netns, "link delete guests")
				case "parent":
					testenv.IP(t, p.h.k.netns, "link delete "+parent)
				case "namespace":
					require.NoError(t, errors.Join(unix.Unmount(netns, unix.MNT_DETACH), os.Remove(netns)))
					p.h.namespaces = nil
				}
				hasLink := gone == "master" || gone == "parent" && kind == "bridge"
				for name, read := range readers {
					switch err := read(t.Context()); name {
					case "lease", "DHCP", "probe":
						require.Equal(t, hasLink, err == nil, "%s: %v", name, err)
					case "policy", "failover":
						require.Equal(t, gone == "namespace", err != nil, "%v", err)
					default: // The executor finds a missing link by its location. Only a port can drift from its bridge.
						require.True(t, err == nil || name == "drift" && kind == "bridge" && gone != "master", "%s: %v", name, err)
					}
				}
				seen, err := p.h.mover().Locate(t.Context(), netns, p.Device)
				require.NoError(t, err)
				require.Equal(t, hasLink, seen.Place == links.InPod)
				p.stop()
				if gone == "namespace" {
					require.NoError(t, os.WriteFile(netns, nil, 0o600)) // for the clean-up of the namespace
				}
			})
		}
	}
}
