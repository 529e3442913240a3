// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/kernel/mounts"
)

func TestForeignMounts(t *testing.T) {
	config := &ForeignMounts{
		KubeletRootDir: "/k", NRISocketPath: "/runtime/nri.sock", CDISpecDir: "/runtime/cdi", GateHookPath: "/hook/gate",
	}
	// volume returns a volume of the container with one mount in it.
	volume := func(dir, propagation, below string) mounts.Table {
		return mounts.Table{
			{MountID: 1, MountPoint: "/"},
			{MountID: 2, ParentID: 1, MountPoint: dir, OptionalFields: map[string]string{propagation: "7"}},
			{MountID: 3, ParentID: 2, MountPoint: dir + below},
		}
	}
	for name, test := range map[string]struct {
		table mounts.Table
		want  string
	}{
		"all plugins":       {volume("/k/plugins", "", "/csi/globalmount"), "/k/plugins/csi/globalmount .*mount only"},
		"all of kubelet":    {volume("/k", "", "/pods/a"), "/k/pods/a .*mount only /k/plugins/networkdriver.cilium.io"},
		"runtime's":         {volume("/runtime", "", "/rootfs"), "/runtime/rootfs .*agent.nriSocketPath"},
		"CDI":               {volume("/runtime/cdi", "", "/x"), "agent.cdiSpecDir"},
		"gate hook":         {volume("/hook", "", "/x"), "agent.gateHook.hostDir"},
		"HostToContainer":   {volume("/k/plugins", "master", "/csi/globalmount"), "^$"},
		"not a container":   {volume("/k", "shared", "/pods/a"), "^$"},
		"own volume":        {volume("/runtime", "", "/cdi"), "^$"},
		"another directory": {volume("/elsewhere", "", "/x"), "^$"},
	} {
		require.Regexp(t, test.want, config.describe(test.table), name)
	}
}
