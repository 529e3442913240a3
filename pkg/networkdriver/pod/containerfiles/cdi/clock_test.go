// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cdi

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	specs "tags.cncf.io/container-device-interface/specs-go"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/clockhold"
)

func TestClocks(t *testing.T) {
	f, g := newHooked(t)
	AddClock(&g, Clock{Clock: clockhold.Clock{Name: "ptp1", Inode: 7}, Request: "lan/fast", IfName: "feed-a"})
	AddClock(&g, Clock{Clock: clockhold.Clock{Name: "ptp2", Inode: 8}, Request: "wan", IfName: "time", Writable: true})
	require.NoError(t, os.Remove(f.Hook), "no container gets a clock without the hook")
	require.NoError(t, f.OpenGate(g))
	content, err := os.ReadFile(f.path(claim))
	require.NoError(t, err)
	var spec specs.Spec
	require.NoError(t, json.Unmarshal(content, &spec))
	require.Equal(t, []string{"ptp1=7", "ptp2=8"}, spec.ContainerEdits.Hooks[0].Args[2:])
	lan := spec.Devices[0].ContainerEdits
	wan := spec.Devices[1].ContainerEdits
	require.Equal(t, []*specs.DeviceNode{{Path: "/dev/ptp1", Permissions: "r"}}, lan.DeviceNodes)
	require.Equal(t, []*specs.DeviceNode{{Path: "/dev/ptp2", Permissions: "rw"}}, wan.DeviceNodes)
	require.Equal(t, []string{"PTP_CLOCK_FEED_A=/dev/ptp1"}, lan.Env[1:])
}
