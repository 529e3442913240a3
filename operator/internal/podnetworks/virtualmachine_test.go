// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnetworks

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/internal/objects/claimdevices/claimtest"
	"github.com/cilium/networkdriver/internal/objects/kubevirt"
	"github.com/cilium/networkdriver/internal/objects/kubevirt/kubevirttest"
)

// A virtual machine's pod gets its status while its VF is only prepared.
func (c cluster) testVirtualMachine(t *testing.T) {
	name := kubevirttest.InterfaceName("fast")
	pod := kubevirttest.Launcher(newPod("launcher", `[{"name": "storage", "namespace": "red", "interface": "`+name+`"}]`, 1),
		kubevirt.VM{Name: "db", UID: "uid-of-db"})
	require.NoError(t, c.Create(t.Context(), pod))
	c.attach(t, pod, claimtest.Device{Request: "net1", Network: "storage", Detached: true})
	c.requireStatus(t, pod, `{"name": "red/storage", "interface": "`+name+`",
		"device-info": {"type": "pci", "version": "1.1.0", "pci": {"pci-address": "0000:03:00.0"}}}`)
	require.NoError(t, c.Delete(t.Context(), pod))
}
