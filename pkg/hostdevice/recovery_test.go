// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// After a reboot, NICs are on the host as the boot configured them. Records from before the reboot are ignored and do
// not keep a new pod from getting its NIC.
func TestReboot(t *testing.T) {
	t.Parallel()
	b := newTestbed(t)
	b.host.address(nicName, "10.1.2.130/25")
	b.must("ADD", b.single())
	file := filepath.Join(b.stateDir, "attachments", attachment{"c1", "net1"}.file())
	old, err := os.ReadFile(file)
	require.NoError(t, err)
	boot, err := bootID()
	require.NoError(t, err)
	stale := []byte(strings.Replace(string(old), boot, "00000000-0000-0000-0000-000000000000", 1))
	require.NotEqual(t, old, stale)
	b.must("DEL", b.single())

	b.host.address(nicName, "10.1.2.177/25") // the new boot adds this address
	before := b.host.snapshot()
	require.NoError(t, os.WriteFile(file, stale, 0o600))
	call := b.call("ADD", b.single())
	call.containerID = "c2"
	_, _, failure := b.run(call)
	require.Nil(t, failure)
	require.Equal(t, []string{attachment{"c2", "net1"}.file()}, b.recorded())
	b.must("DEL", b.single()) // the old sandbox's DEL arrives late
	require.NotNil(t, b.pod.link("net1"))
	call.verb = "DEL"
	_, _, failure = b.run(call)
	require.Nil(t, failure)
	b.requireRestored(before)

	require.NoError(t, os.WriteFile(file, stale, 0o600))
	b.must("DEL", b.single())
	b.requireRestored(before)
}

// A configuration that became invalid after ADD does not keep the pod from terminating.
func TestDelWithBrokenConfiguration(t *testing.T) {
	t.Parallel()
	b := newTestbed(t)
	b.host.address(nicName, "10.1.2.130/25")
	before := b.host.snapshot()
	b.must("ADD", b.single())
	log := b.must("DEL", b.single(`"nexthopNetAddrOffset": "x", "routeDstPrefixLen": 99, "deviceID": 7, "logLevel": "loud"`))
	require.Contains(t, log, "Ignoring invalid parts of the configuration")
	b.requireRestored(before)
}

// The ADD for a new sandbox comes before the old sandbox's DEL, after the kernel has returned the NIC from the
// destroyed namespace.
func TestNewSandboxBeforeOldDel(t *testing.T) {
	t.Parallel()
	b := newTestbed(t)
	b.host.address(nicName, "10.1.2.130/25", "2001:db8::5/64")
	before := b.host.snapshot()
	b.must("ADD", b.single())
	b.simulateKernelReturn()
	next := newTestNS(t)
	call := b.call("ADD", strings.Replace(b.single(), `"device": "eth1"`, fmt.Sprintf(`"hwaddr": %q`, b.host.mustLink("net1").Attrs().HardwareAddr), 1))
	call.containerID = "c2"
	call.netns = next.path
	_, _, failure := b.run(call)
	require.Nil(t, failure)
	b.must("DEL", b.single()) // the old sandbox's DEL
	require.NotNil(t, next.link("net1"))
	call.verb = "DEL"
	_, _, failure = b.run(call)
	require.Nil(t, failure)
	b.requireRestored(before)
}

// If the runtime passes no namespace, sbr fails and this plugin is never called. GC or the next ADD then restores the
// NIC.
func TestChainWithoutNamespace(t *testing.T) {
	t.Parallel()
	b := newTestbed(t)
	b.host.address(nicName, "10.1.2.130/25")
	before := b.host.snapshot()
	list := b.list("1.1.0", b.plugin(routeFields(1, 19)), sbr)
	b.add(list)
	b.simulateKernelReturn()
	path := b.pod.path
	b.pod.path = ""
	require.Error(t, b.tryDel(list))
	b.pod.path = path
	require.NotEmpty(t, b.recorded())
	_, _, failure := b.run(rawCall{verb: "GC", conf: b.single(`"cni.dev/valid-attachments": []`)})
	require.Nil(t, failure)
	b.requireRestored(before)

	b.add(list)
	b.simulateKernelReturn()
	require.NotNil(t, b.host.link("net1"))
	next := newTestNS(t)
	call := b.call("ADD", strings.Replace(b.single(), `"device": "eth1"`, fmt.Sprintf(`"hwaddr": %q`, b.host.mustLink("net1").Attrs().HardwareAddr), 1))
	call.containerID = "c2"
	call.netns = next.path
	_, _, failure = b.run(call)
	require.Nil(t, failure)
	call.verb = "DEL"
	_, _, failure = b.run(call)
	require.Nil(t, failure)
	b.requireRestored(before)
}
