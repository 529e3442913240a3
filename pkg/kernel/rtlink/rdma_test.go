// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestRDMAMoveRunsInSourceNamespace(t *testing.T) {
	pod, err := netns.GetFromPath(testenv.NetNS(t))
	require.NoError(t, err)
	defer pod.Close()
	r := &RDMA{netns: "pod", ns: pod}
	require.NoError(t, r.move("mlx5_3", "host", func() error {
		thread, err := netns.Get()
		if err != nil {
			return err
		}
		defer thread.Close()
		if !thread.Equal(pod) {
			return unix.ENODEV // as rdma_dev_change_netns answers
		}
		return nil
	}))

	err = r.move("efa_0", "host", func() error { return unix.EOPNOTSUPP })
	require.ErrorIs(t, err, unix.EOPNOTSUPP)
	require.ErrorContains(t, err, "allowSharedRDMA")
}
