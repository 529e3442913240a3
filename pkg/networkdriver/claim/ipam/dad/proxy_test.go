// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dad

import (
	"net/netip"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const proxyAdvice = "seems to answer every probe"

func TestAdviceBehindProxy(t *testing.T) {
	attachment, router := newSegment(t)
	start := func(mode string) (*node, error) {
		n := withoutMode(taken[:1]).request(taken[0])
		n.row.Config.Joined.Detection = v2alpha1.DuplicateAddressDetection(mode)
		n.row.Attachment = attachment
		p := n.preventer()
		p.Probes = prober
		if !p.Applies(n.row) {
			return n, nil
		}
		return n, p.Run(t.Context(), n.row, n.save)
	}
	report := func(n *node) string {
		result, _ := Reporter{Logger: prober.Logger, Probes: prober, Events: n}.Report(t.Context(), n.row)
		return result.Conflicts
	}
	n, err := start("")
	require.ErrorContains(t, err, "request another one", "the host has only this address")
	require.Contains(t, report(n), "exclude such addresses")

	testenv.IP(t, router, "link set lo up", "route add local 192.0.2.0/24 dev lo")
	n, err = start("")
	require.ErrorContains(t, err, proxyAdvice)
	require.Contains(t, report(n), proxyAdvice)
	modes := regexp.MustCompile(`duplicateAddressDetection to (\w+), or to (\w+)`).FindStringSubmatch(err.Error())
	require.Len(t, modes, 3)
	for _, mode := range modes[1:] {
		_, err := start(mode)
		require.NoError(t, err, mode)
	}
}

func TestRecognizeProxy(t *testing.T) {
	for _, address := range taken {
		n := newNode(v2alpha1.DetectionPrevent, []netip.Prefix{address})
		require.ErrorContains(t, n.attach(t), "exclude such addresses", "the host has only a part of the subnet")
		n.answers = func(a netip.Addr) bool { return a != address.Masked().Addr() }
		require.ErrorContains(t, n.attach(t), proxyAdvice)
	}
	n := withoutMode(prefixes("192.0.2.5/32")).request(taken[0])
	n.answers = func(netip.Addr) bool { return true }
	require.ErrorContains(t, n.attach(t), "request another one", "the subnet has no other address to try")
}
