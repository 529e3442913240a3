// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

// If the record is missing or damaged, the NIC returns with its addresses in the pod and those in the runtime's cached
// result.
func TestDelWithoutRecord(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(file string) error{
		"missing":   os.Remove,
		"empty":     func(file string) error { return os.Truncate(file, 0) },
		"truncated": func(file string) error { return os.Truncate(file, 100) },
		"garbage": func(file string) error {
			return os.WriteFile(file, []byte(`{"version": 1, "state": {"name": "../x"}}`), 0o600)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newTestbed(t)
			b.host.address(nicName, "10.1.2.130/25", "10.1.2.131/25", "2001:db8::5/64")
			before := b.host.snapshot()
			list := b.list("1.0.0", b.plugin())
			b.add(list)
			file := filepath.Join(b.stateDir, "attachments", attachment{"c1", "net1"}.file())
			require.NoError(t, spoil(file))
			// The pod removes an address that is still in the runtime's result.
			addr, err := netlink.ParseAddr("10.1.2.131/25")
			require.NoError(t, err)
			require.NoError(t, b.pod.AddrDel(b.pod.mustLink("net1"), addr))
			b.del(list)
			// Address labels and flags cannot be recovered.
			require.Equal(t, stripped(before), stripped(b.host.snapshot()))
			require.Empty(t, b.recorded())
			b.del(list)
		})
	}
}

// stripped removes from a snapshot what a CNI result cannot express.
func stripped(snapshot []string) []string {
	out := make([]string, len(snapshot))
	for i, s := range snapshot {
		var st hostState
		if err := json.Unmarshal([]byte(s), &st); err != nil {
			panic(err) // this test has produced the JSON itself
		}
		for j := range st.Addresses {
			st.Addresses[j].Label = ""
			st.Addresses[j].Flags = 0
		}
		text, _ := json.Marshal(st)
		out[i] = string(text)
	}
	return out
}

// An earlier version left the NIC in the pod under its host name and wrote no record.
func TestDelOfEarlierVersion(t *testing.T) {
	t.Parallel()
	b := newTestbed(t)
	b.host.address(nicName, "10.1.2.130/25")
	before := b.host.snapshot()
	mac := b.host.mustLink(nicName).Attrs().HardwareAddr.String()
	ns, err := netns.GetFromPath(b.pod.path)
	require.NoError(t, err)
	defer ns.Close()
	require.NoError(t, b.host.LinkSetNsFd(b.host.mustLink(nicName), int(ns)))
	b.pod.up(nicName)
	b.pod.address(nicName, "10.1.2.130/25")
	b.must("DEL", strings.Replace(b.single(), `"device": "eth1"`, fmt.Sprintf(`"hwaddr": %q`, mac), 1))
	require.Equal(t, stripped(before), stripped(b.host.snapshot()))

	// A virtual link of the pod is not mistaken for the NIC just because it has the same name.
	b.pod.veth("eth9", b.leaf, "port2")
	b.must("DEL", strings.Replace(b.single(), `"eth1"`, `"eth9"`, 1))
	require.NotNil(t, b.pod.link("eth9"))
}

// The kernel left the NIC on the host under the pod's name, and the record is gone.
func TestDelWithoutRecordAndNamespace(t *testing.T) {
	t.Parallel()
	b := newTestbed(t)
	b.host.address(nicName, "10.1.2.130/25")
	before := b.host.snapshot()
	list := b.list("1.0.0", b.plugin())
	b.add(list)
	require.NoError(t, os.RemoveAll(b.stateDir))
	b.simulateKernelReturn()
	b.pod.destroy()
	b.del(list)
	require.Equal(t, stripped(before), stripped(b.host.snapshot()))
}
