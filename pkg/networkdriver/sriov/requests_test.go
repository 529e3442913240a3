// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

// defaultPod is the configuration of a pod without NET_ADMIN on a network with a VLAN.
func defaultPod() types.DeviceConfig {
	return types.DeviceConfig{Vlan: new(5), PodIfName: "net1", KeepsMAC: true, KeepsSettings: true}
}

// TestRequestsOfDefaultPod holds the list in Documentation/reference/cards.md. sriov-cni makes the requests of start
// and end too. Each further request needs a reason there.
func TestRequestsOfDefaultPod(t *testing.T) {
	const (
		setVLAN = "vf 0 vlan 5; "
		start   = "move; up; "
		end     = "down; vf 0 vlan 0; move; "

		pin   = "vf 0 mac OWN; "
		unpin = "vf 0 mac 00:00:00:00:00:00; "
		// igb drops the filter for the VF's own address with the pin, and only a change of address requests it again.
		refilter = "mac OTHER; mac OWN; "
	)
	for _, c := range []struct {
		card cardmodel.Card
		// down is for a VF that is down and has an empty entry. up is for one that the host keeps up, whose entry has the
		// interface's address if the PF mirrors it.
		down, up string
	}{
		{cardmodel.MLX5(), setVLAN + start + end, setVLAN + start + end},
		{cardmodel.Ionic(), setVLAN + start + end, setVLAN + start + end},
		{cardmodel.SFC(), setVLAN + start + end, setVLAN + start + end},
		{cardmodel.I40E(), setVLAN + pin + start + end + unpin, setVLAN + pin + start + end},
		{cardmodel.BNXT(), setVLAN + pin + start + end + unpin, setVLAN + pin + start + end},
		{cardmodel.IGB(), setVLAN + pin + start + end + unpin + refilter, setVLAN + pin + start + end},
		// ice ignores a pin of the address that the entry shows.
		{cardmodel.ICE(), setVLAN + pin + start + end + unpin, setVLAN + unpin + pin + start + end},
	} {
		for host, want := range map[hostState]string{vfDown: c.down, vfUp: "down; " + c.up + "up; "} {
			onCard(t, c.card, func(t *testing.T, m *model) {
				m.keepVF(t, host)
				earlier := len(m.Requests())
				cfg := defaultPod()
				d := m.claim(t, 0, cfg)
				silence := func() error { return m.mover.SetDownIn(m.pod.Path, d) }
				require.NoError(t, LeaveVLAN(t.Context(), d, cfg, silence))
				require.NoError(t, m.release(t.Context(), d, cfg))
				require.Equal(t, want, summarize(m.Requests()[earlier:], m.LinkOf(0).MAC), "the VF is %s", host)
				require.Zero(t, m.Stalled())
			})
		}
	}
}

var (
	interfaceName = regexp.MustCompile(`^(ens1f0v0|net1) `)
	localMAC      = regexp.MustCompile(`02(:..){5}`)
)

// summarize drops the interface's name, and the repeats of an open that a card in a reset has refused.
func summarize(requests []string, ownMAC string) (summary string) {
	for _, request := range requests {
		request = interfaceName.ReplaceAllString(request, "")
		request = localMAC.ReplaceAllString(strings.ReplaceAll(request, ownMAC, "OWN"), "OTHER")
		if request != "up" || !strings.HasSuffix(summary, "up; ") {
			summary += request + "; "
		}
	}
	return summary
}
