// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/gatehook"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/metadata"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const ownNetNS = "/proc/self/ns/net"

func newCDIFiles(t *testing.T, root string) *cdi.Files {
	return cdi.NewFiles(cdi.Params{
		Logger: logger, Driver: driverName, Dir: root + "/cdi", GateDir: root + "/gate", Hook: write(t, nil, root, "hook"),
	})
}

// openGate writes the CDI spec and the gate file of a claim below a new directory, and returns that directory.
func openGate(t *testing.T) string {
	root := t.TempDir()
	require.NoError(t, newCDIFiles(t, root).OpenGate(cdi.Gate{
		Claim: claimUID, ClaimName: "team-a/app-net", Pod: "team-a/app", Sandbox: "sandbox1", NetNS: ownNetNS,
		Requests: []string{"lan", "dpdk/first"},
		Hardware: []gatehook.BusDevice{{Bus: "pci", Name: "0000:03:00.1"}},
		Exposed: []cdi.Exposed{{Request: "dpdk/first", PodClaim: "net", Exposure: types.Exposure{
			Address: "0000:03:00.2", Nodes: []string{"/dev/vfio/42", "/dev/vfio/vfio"}, IOMMUGroup: new(int64(42)),
		}}},
	}))
	return root
}

func TestCDISpec(t *testing.T) {
	eachSample(t, "cdi/*.json", func(t *testing.T, s sample) {
		root := openGate(t)
		s.requireSame(t, bytes.ReplaceAll(read(t, root, "cdi", s.name()), []byte(root), nil))

		root = t.TempDir()
		write(t, read(t, s.path), root, "cdi", s.name())
		require.True(t, newCDIFiles(t, root).WasOpened(claimUID, "sandbox1"), unreadable)
	})
}

func decodeGateFile(t *testing.T, s sample) gatehook.Place {
	var place gatehook.Place
	require.NoError(t, json.Unmarshal(s.data, &place), unreadable)
	decoded, err := json.Marshal(place)
	require.NoError(t, err)
	require.JSONEq(t, string(s.data), string(decoded), unreadable)
	return place
}

func TestGateFileOfBond(t *testing.T) {
	eachSample(t, "gate-bond/*.json", func(t *testing.T, s sample) {
		require.NotEmpty(t, decodeGateFile(t, s).Bonds, unreadable)
	})
}

// A spec that was written during an attach must not count as an open gate after the agent's restart.
func TestEarlyCDISpec(t *testing.T) {
	eachSample(t, "cdi-early/*.json", func(t *testing.T, s sample) {
		root := t.TempDir()
		path := write(t, s.data, root, "cdi", s.name())
		files := newCDIFiles(t, root)
		require.False(t, files.WasOpened(claimUID, "sandbox1"), unreadable)
		files.CloseOtherGates(nil)
		require.NoFileExists(t, path, unreadable)
	})
}

func TestGateFile(t *testing.T) {
	eachSample(t, "gate/*.json", func(t *testing.T, s sample) {
		place := decodeGateFile(t, s)

		// The ID of the test's network namespace differs from host to host.
		ns, err := netnamespace.Open(ownNetNS)
		require.NoError(t, err)
		ns.Close()
		id := func(id netnamespace.ID) []byte { return fmt.Appendf(nil, `{"dev":%d,"ino":%d}`, id.Dev, id.Ino) }
		s.requireSame(t, bytes.Replace(read(t, openGate(t), "gate", s.name()), id(ns.ID), id(place.NetNS), 1))
	})
}

var generation = regexp.MustCompile(`("generation": ?)\d+`)

// The device is not in the inventory, so the agent has to take its attributes from the file that it updates.
func TestMetadataFile(t *testing.T) {
	eachSample(t, "metadata/metadata.json", func(t *testing.T, s sample) {
		root := t.TempDir()
		db := statedb.New()
		path := write(t, s.data, root, "dra-device-metadata", "team-a_app-net", "lan", s.name())
		devices, err := tables.NewDeviceTable(db)
		require.NoError(t, err)
		allocations, err := tables.NewAllocationTable(db)
		require.NoError(t, err)
		files := metadata.New(fakenode.Complete(metadata.Params{
			Logger: logger, Driver: driverName, Node: nodeName, PluginDir: root, CDIDir: filepath.Join(root, "cdi"),
			Client: fake.NewClientset(), DB: db, Devices: devices,
			Allocations: allocations, Governing: fakenode.OwnPool,
		}))
		for _, ifName := range []string{"other0", "net1"} {
			require.NoError(t, files.Update([]*tables.DRAAllocation{{
				DeviceName: "0000-03-00-1", Manager: types.DeviceManagerTypeSRIOV, Pool: "fast", Request: "lan",
				ClaimNamespace: "team-a", ClaimName: "app-net", ClaimUID: claimUID,
				Config:     types.DeviceConfig{Network: "storage", Joined: &types.Network{VLAN: 100, MTU: 9000}},
				Attachment: &types.Attachment{IfName: ifName, MAC: "02:00:00:00:00:01", IPs: []string{"192.0.2.4/24"}},
			}}), unreadable)
			require.Contains(t, string(read(t, path)), ifName, unreadable)
		}
		s.requireSame(t, generation.ReplaceAll(read(t, path), []byte("${1}1")))
	})
}
