// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ndev

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func TestCreateIPvlanWithoutCluster(t *testing.T) {
	objects, warnings := warningsOf(t, "create lan --ipvlan default --dhcp")
	require.Contains(t, objects, "podCapabilities: None")
	require.Contains(t, warnings, "must drop the capability NET_RAW")
	objects, warnings = warningsOf(t, "create lan --ipvlan eth1 --dhcp")
	require.Contains(t, objects, "podCapabilities: NetRaw")
	require.Contains(t, warnings, "If eth1 has a node's address")
}

// publishParent publishes a parent on the nodes, by default on both, until the returned function is called.
func (s *site) publishParent(t *testing.T, manager, name, nic string, nodes ...string) (unpublish func()) {
	if nodes == nil {
		nodes = []string{"node1", "node2"}
	}
	var published []*resourceapi.ResourceSlice
	for _, node := range nodes {
		device := manager + "-" + name
		attributes := map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
			"deviceManager": {StringValue: &manager}, "ifName": {StringValue: &device}, "pool": {StringValue: &device},
			"kernelIfName": {StringValue: &nic}, "nodeNIC": {BoolValue: new(manager == "ipvlan" && nic == "eth0")},
		}
		slice := &resourceapi.ResourceSlice{
			ObjectMeta: metav1.ObjectMeta{GenerateName: node + "-"},
			Spec: resourceapi.ResourceSliceSpec{
				Driver: v2alpha1.DefaultDriverName, NodeName: &node,
				Pool:    resourceapi.ResourcePool{Name: node + "/" + device, ResourceSliceCount: 1},
				Devices: []resourceapi.Device{{Name: device, Attributes: attributes}},
			},
		}
		require.NoError(t, s.Create(t.Context(), slice))
		published = append(published, slice)
	}
	return func() {
		for _, slice := range published {
			require.NoError(t, s.Delete(t.Context(), slice))
		}
	}
}

func (s *site) testIPvlan(t *testing.T) {
	for _, c := range []struct{ name, nic, capabilities string }{
		{"default", "eth0", "None"}, {"eth0", "eth0", "None"}, {"eth1", "eth1", "NetRaw"},
	} {
		unpublish := s.publishParent(t, "ipvlan", c.name, c.nic)
		out := s.must(t, "create lan --dhcp --ipvlan "+c.name)
		require.Contains(t, out, "port must allow the pods' range")
		require.Contains(t, s.snapshot(t)["ClusterConfig/all-nodes"], "podCapabilities: "+c.capabilities, out)
		require.Equal(t, c.capabilities == "None", strings.Contains(out, "drop: [NET_RAW]"), out)
		s.must(t, "delete lan")
		require.Empty(t, s.snapshot(t))
		unpublish()
	}

	unpublish := s.publishParent(t, "ipvlan", "eth1", "eth1", "node1")
	require.Contains(t, s.must(t, "create lan --ipvlan eth1 --timeout 2s"), "unknown whether eth1 is the own NIC of node2")
	require.Contains(t, s.snapshot(t)["ClusterConfig/all-nodes"], "podCapabilities: None")
	s.must(t, "delete lan")
	unpublish()

	s.must(t, "create other --macvlan ens1f0 --wait=false")
	unpublish = s.publishParent(t, "ipvlan", "eth1", "eth1")
	s.must(t, "create group --ipvlan eth1 -l rack=1")
	require.NotContains(t, s.snapshot(t)["ClusterConfig/all-nodes"], "podCapabilities: None", "also in a node group")
	s.must(t, "delete group")
	s.must(t, "delete other")
	unpublish()

	for _, names := range [][2]string{{"default", "default"}, {"default", "eth0"}, {"eth0", "default"}} {
		s.must(t, "create lan --dhcp --wait=false --macvlan "+names[0])
		first, second := s.publishParent(t, "macvlan", names[0], "eth0"), s.publishParent(t, "ipvlan", names[1], "eth0")
		s.refuses(t, "create b --ipvlan "+names[1], "has macvlan for the network lan; delete that network first")
		s.must(t, "delete lan")
		s.must(t, "create b --ipvlan "+names[1]) // The agents have not yet unpublished the macvlan parent.
		s.must(t, "delete b")
		first()
		second()
	}
}
