// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/nic"
)

// formerRecord is a record as the previous version wrote it, with every field of that version.
const formerRecord = `{"version":1,"network":"fabric","containerID":"c1","ifName":"net1","bootID":"b","recorded":7,"netns":"/run/netns/x",` +
	`"netnsID":{"dev":4,"ino":4026532001},` +
	`"nic":{"bus":"pci","device":"0000:03:00.1","permanentMAC":"02:00:00:00:00:01","kind":"veth","mac":"02:00:00:00:00:02","name":"eth1","index":7},` +
	`"state":{"name":"eth1","alias":"port","altNames":["enp3s0f1"],"mtu":9000,"mac":"02:00:00:00:00:02","up":true,"promisc":true,` +
	`"allMulticast":true,"noARP":true,"xdpProgram":5,"addresses":[{"local":"10.1.2.5","peer":"10.1.2.4","prefixLen":31,` +
	`"broadcast":"10.1.2.255","label":"eth1:x","scope":253,"flags":2,"temporary":true,"validLifetime":100,"preferredLifetime":50}]},` +
	`"routes":[{"from":"10.1.2.5","dst":"10.1.0.0/16","via":"10.1.2.4"}],"refusals":1}`

func TestFormerRecordIsRead(t *testing.T) {
	r, err := decodeRecord([]byte(formerRecord))
	require.NoError(t, err)
	require.Equal(t, &record{
		Version: 1, Network: "fabric", ContainerID: "c1", IfName: "net1", BootID: "b", Recorded: 7, NetNS: "/run/netns/x",
		NetNSID: netnamespace.ID{Dev: 4, Ino: 4026532001},
		NIC: nic.Identity{
			Bus: "pci", Device: "0000:03:00.1", PermMAC: "02:00:00:00:00:01", Kind: "veth", MAC: "02:00:00:00:00:02", Name: "eth1", Index: 7,
		},
		State: hostState{
			State: nic.State{
				Name: "eth1", Alias: new("port"), AltNames: []string{"enp3s0f1"}, MTU: 9000, MAC: "02:00:00:00:00:02",
				Up: true, Promisc: true, AllMulti: true, NoARP: true, XDP: 5,
			},
			Addresses: []nic.Address{{
				Local: netip.MustParseAddr("10.1.2.5"), Peer: netip.MustParseAddr("10.1.2.4"), PrefixLen: 31,
				Broadcast: netip.MustParseAddr("10.1.2.255"), Label: "eth1:x", Scope: 253, Flags: 2, Temporary: true, Valid: 100, Preferred: 50,
			}},
		},
		Routes:   []recordedRoute{{From: netip.MustParseAddr("10.1.2.5"), Dst: netip.MustParsePrefix("10.1.0.0/16"), Via: netip.MustParseAddr("10.1.2.4")}},
		Refusals: 1,
	}, r)

	r, err = decodeRecord([]byte(`{"version":1,"containerID":"c1","ifName":"net1","bootID":"b","nic":{"name":"eth1","index":7},"state":{"name":"eth1","mtu":0,"up":false}}`))
	require.NoError(t, err)
	require.Equal(t, hostState{State: nic.State{Name: "eth1",
		Alias: new("")}}, r.State, "a missing alias means an empty alias")
}

// The previous version attached the NIC, and this version releases it.
func TestFormerRecordIsRestored(t *testing.T) {
	t.Parallel()
	b := newTestbed(t)
	b.customize()
	require.NoError(t, b.host.LinkSetAlias(b.host.mustLink(nicName), "")) // the previous version omitted an empty alias
	before := mustState(t, b.host, nicName)
	b.must("ADD", b.single())
	file := filepath.Join(b.stateDir, "attachments", attachment{"c1", "net1"}.file())
	data, err := os.ReadFile(file)
	require.NoError(t, err)
	r, err := decodeRecord(data)
	require.NoError(t, err)
	addrs, err := json.Marshal(before.Addresses)
	require.NoError(t, err)
	former := fmt.Sprintf(`{"version":1,"network":"fabric","containerID":"c1","ifName":"net1","bootID":%q,"recorded":%d,"netns":%q,`+
		`"netnsID":{"dev":%d,"ino":%d},"nic":{"kind":"veth","mac":%q,"name":"eth1","index":%d},`+
		`"state":{"name":"eth1","altNames":["enp3s0f0",%q],"mtu":1400,"mac":%q,"up":true,"promisc":true,"addresses":%s}}`,
		r.BootID, r.Recorded, r.NetNS, r.NetNSID.Dev, r.NetNSID.Ino, before.MAC, r.NIC.Index, longName, before.MAC, addrs)
	require.NoError(t, os.WriteFile(file, []byte(former), 0o600))
	b.changeEverything()
	b.must("DEL", b.single())
	require.Empty(t, b.recorded())
	after := mustState(t, b.host, nicName)
	require.EqualValues(t, 8, *after.Group, "the group was not recorded, so it keeps the pod's value")
	require.EqualValues(t, 3, *after.TxQLen)
	before.Group = after.Group
	before.TxQLen = after.TxQLen
	require.ElementsMatch(t, before.AltNames, after.AltNames)
	before.AltNames = after.AltNames
	for _, st := range []hostState{before, after} {
		for i, a := range st.Addresses {
			if a.Valid != nic.Forever {
				st.Addresses[i].Valid, st.Addresses[i].Preferred = 1, 1
			}
		}
	}
	require.Equal(t, before, after)
}
