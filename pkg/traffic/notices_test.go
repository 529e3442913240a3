// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package traffic

import (
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestNoticesSurviveTheMessage(t *testing.T) {
	v4, v6 := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("fe80::1")
	for _, n := range []Notices{{}, {v4, 0, 0}, {v6, 1, 2}, {Egress: 1}, {Ingress: 2}, {v4, 0, 2}} {
		for _, rest := range []string{"", "1 packet was dropped"} {
			got, gotRest := CutNotices(n.Before(rest))
			require.Equal(t, n, got)
			require.Equal(t, rest, gotRest)
		}
	}
}

func TestStoredNoticesStayReadable(t *testing.T) {
	n, rest := CutNotices("gateway 192.0.2.1 does not answer the pod; the router may be down, or the pod's VLAN may not " +
		"reach it. Also, the limit bandwidth.egress has dropped 7 of the pod's packets. Also, more")
	require.Equal(t, Notices{SilentGateway: netip.MustParseAddr("192.0.2.1"), Egress: 7}, n)
	require.Equal(t, "more", rest)
}

func TestTcpdumpAcceptsTheAdvice(t *testing.T) {
	testenv.Privileged(t) // tcpdump opens the interface to learn its link type.
	testenv.Program(t, "tcpdump")
	for _, w := range []Wait{{ForLease: true}, {}} {
		_, args, _ := strings.Cut(w.Where(), "tcpdump ")
		out, err := exec.Command("tcpdump", strings.Fields("-d "+args)...).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
}
