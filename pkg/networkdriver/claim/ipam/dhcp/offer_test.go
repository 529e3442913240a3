// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dhcp

import (
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestOfferThatCoversTheCluster(t *testing.T) {
	var cluster []netip.Prefix
	for _, cidr := range []string{
		"10.96.0.0/12", "10.244.0.0/16", "10.42.0.0/16", "10.43.0.0/16", "192.0.2.0/24", "172.16.0.0/12", "172.20.0.0/16",
	} {
		cluster = append(cluster, netip.MustParsePrefix(cidr))
	}
	vrf := func(c *types.DeviceConfig) { c.Joined.Link = &types.LinkSettings{VRF: types.VRF{Name: "blue"}} }
	sbr := func(c *types.DeviceConfig) { c.CNI = &types.CNIConfig{SourceRouting: &types.SourceRouting{}} }
	for name, c := range map[string]struct {
		offer string
		// covered is the range that the refusal names.
		covered string
		warns   bool
		change  func(*types.DeviceConfig)
	}{
		"a larger subnet":            {offer: "10.20.30.40/8", covered: "10.96.0.0/12"},
		"no subnet mask":             {offer: "10.20.30.40/0", covered: "10.96.0.0/12"},
		"the pod range":              {offer: "10.244.9.9/16", covered: "10.244.0.0/16"},
		"another subnet":             {offer: "10.20.30.40/24"},
		"the node's subnet":          {offer: "192.0.2.50/24"},
		"a part of a range":          {offer: "10.96.0.50/24", warns: true},
		"one of two adjacent ranges": {offer: "10.43.0.50/16", covered: "10.43.0.0/16"},
		"a range inside another":     {offer: "172.20.0.50/16", covered: "172.20.0.0/16"},
		"a VRF":                      {offer: "10.20.30.40/8", change: vrf},
		"sbr":                        {offer: "10.20.30.40/8", change: sbr},
		"policy routing": {
			offer: "10.20.30.40/8", covered: "10.96.0.0/12",
			change: func(c *types.DeviceConfig) { c.Joined.PolicyRouting = true },
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				offer := netip.MustParsePrefix(c.offer)
				row := newRow(false)
				mask := dhcpv4.WithNetmask(net.CIDRMask(offer.Bits(), 32))
				if offer.Bits() == 0 {
					mask = dhcpv4.WithoutOption(dhcpv4.OptionSubnetMask)
				}
				client := answerWith(dhcpv4.WithYourIP(offer.Addr().AsSlice()), mask).client()
				log := &testenv.LogBuffer{}
				client.log = slog.New(slog.NewTextHandler(log, nil))
				client.clusterCIDRs = cluster
				if c.change != nil {
					c.change(&row.Config)
				}
				lease, err := acquire(t.Context(), client, row)
				if c.covered != "" {
					require.ErrorContains(t, err, "overlaps the cluster's range "+c.covered)
					return
				}
				require.NoError(t, err)
				require.Equal(t, offer, lease.Address)
				require.Equal(t, c.warns, log.Count("level=WARN", "10.96.0.0/12") == 1)
			})
		})
	}
}

// secondsRecorder records the field secs of the messages to a server.
type secondsRecorder struct {
	*server
	seconds map[dhcpv4.MessageType][]uint16
}

func (r secondsRecorder) Send(to net.HardwareAddr, payload []byte) error {
	message, err := dhcpv4.FromBytes(payload[messageOffset:])
	if err != nil {
		return err
	}
	r.seconds[message.MessageType()] = append(r.seconds[message.MessageType()], message.NumSeconds)
	return r.server.Send(to, payload)
}

// Relays may choose servers by the field secs (RFC 2131, 3.1).
func TestRequestRepeatsTheSecondsOfDiscover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		s := &server{answer: func(r *dhcpv4.DHCPv4) bool {
			delay := map[bool]time.Duration{true: 3 * time.Second, false: 6 * time.Second}
			return time.Since(start) >= delay[r.MessageType() == dhcpv4.MessageTypeOffer]
		}}
		recorder := secondsRecorder{s, map[dhcpv4.MessageType][]uint16{}}
		client := s.client()
		client.begin = func(*tables.DRAAllocation) (*transaction, error) {
			return &transaction{conn: recorder, began: start}, nil
		}
		_, err := acquire(t.Context(), client, newRow(false))
		require.NoError(t, err)
		discovers := recorder.seconds[dhcpv4.MessageTypeDiscover]
		requests := recorder.seconds[dhcpv4.MessageTypeRequest]
		answered := discovers[len(discovers)-1]
		require.NotZero(t, answered)
		require.Greater(t, len(requests), 1)
		require.Equal(t, slices.Repeat([]uint16{answered}, len(requests)), requests)
	})
}
