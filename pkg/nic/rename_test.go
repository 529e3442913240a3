// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestHostNeverSeesThePodsName(t *testing.T) {
	for inPod, arrivesAs := range map[string]string{"other": "nic0", "nic0": "netdrv0"} {
		hostPath, podPath := testenv.NetNS(t), testenv.NetNS(t)
		host, pod := open(t, hostPath), open(t, podPath)
		id, want := makeNIC(t, host, "nic0")
		send(t, host, pod, id, "net1")
		testenv.IP(t, podPath, "link set net1 up", "link add "+inPod+" type bridge")
		subscribed := make(chan struct{})
		names := make(chan string, 100)
		go func() {
			_ = rtlink.Subscribe(t.Context(), hostPath, func() { close(subscribed) }, func(l netlink.Link) {
				if l.Attrs().HardwareAddr.String() == want.MAC {
					names <- l.Attrs().Name
				}
			})
		}()
		<-subscribed
		link, err := host.Fetch(t.Context(), Search{ID: id, Want: want, Named: []string{podPath}})
		require.NoError(t, err)
		require.Equal(t, arrivesAs, <-names)
		taken, err := host.Restore(link, want)
		require.NoError(t, err)
		require.Empty(t, taken)
	}
}
