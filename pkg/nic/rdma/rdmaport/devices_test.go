// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rdmaport

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// sysfs filters interfaces by namespace in the same way as RDMA devices, which this kernel may lack.
func TestInShowsTheNamespace(t *testing.T) {
	pod := testenv.NetNS(t)
	out, err := exec.Command("nsenter", "--net="+pod, "ip", "link", "add", "only-in-pod", "type", "veth").CombinedOutput()
	require.NoError(t, err, "%s", out)
	var link string
	require.NoError(t, In(pod, func(d Devices) error {
		link = filepath.Join(string(d), "../net/only-in-pod")
		require.ErrorContains(t, os.WriteFile(link+"/mtu", []byte("1400"), 0), "read-only")
		_, err := os.Stat(link)
		return err
	}))
	require.NoFileExists(t, link+"/mtu")
}
