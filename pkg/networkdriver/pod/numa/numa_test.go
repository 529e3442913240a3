// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package numa

import (
	"context"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/containerd/nri/pkg/api"
	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

type warnings []string

func (w *warnings) remark(_ context.Context, _ *tables.DRAAllocation, _, message string) error {
	*w = append(*w, message)
	return nil
}

func TestOneWarning(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, os.CopyFS(root+"/devices/system/node", fstest.MapFS{
		"node0/cpulist": {Data: []byte("0-3\n")}, "node1/cpulist": {Data: []byte("4-7\n")},
	}))
	for name, tt := range map[string]struct {
		cpus, claimed, devices string
		want                   int
	}{
		"aligned":               {"2-3", "", "a", 0},
		"another node":          {"4-5", "", "a", 1},
		"partly another node":   {"3-4", "", "a", 1},
		"a device on each node": {"3-4", "", "a b", 0},
		"a remote second one":   {"2-3", "", "a b", 1},
		"the shared pool":       {"4-7", "", "a", 0},
		"no CPU manager":        {"", "", "a", 0},
		"a sidecar":             {"4-5", "", "", 0},
		"claimed and aligned":   {"", "1,3", "a", 0},
		"claimed elsewhere":     {"", "5,7", "a", 1},
		"an implausible list":   {"", "0-99999", "a", 0},
	} {
		devices := []PodDevice{
			{&tables.DRAAllocation{DeviceName: "vf0"}, "a", 0}, {&tables.DRAAllocation{DeviceName: "vf1"}, "b", 1},
		}
		events := warnings{}
		c := Checker{Sysfs: root, Remark: events.remark, DevicesOf: func(kubetypes.UID) []PodDevice { return devices }}
		spec := &api.Container{Name: "app", Env: []string{"DRA_CPUSET_1=" + tt.claimed}, Linux: &api.LinuxContainer{
			Resources: &api.LinuxResources{Cpu: &api.LinuxCPU{Cpus: tt.cpus, Shares: &api.OptionalUInt64{Value: 2048}}},
		}}
		for restarts := range 2 {
			c.Note(types.Sandbox{PodUID: "pod"}, spec, strings.Fields(tt.devices))
			require.Len(t, events, restarts*tt.want, "%s: the runtime's call checks nothing", name)
			c.Review(t.Context())
			require.Len(t, events, tt.want, name)
		}
		devices = nil
		c.Review(t.Context())
		_, kept := c.containers.Load(key{"pod", "app"})
		require.False(t, kept, name)
	}
}
