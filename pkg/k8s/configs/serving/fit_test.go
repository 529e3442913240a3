// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serving

import (
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func TestFit(t *testing.T) {
	for _, c := range []struct{ nics, spec, want string }{
		{"[]", "mtu: 9000", ""},
		{"[{manager: macvlan, maxMTU: 1500}]", "mtu: 9000", "has the MTU 1500"},
		{"[{manager: macvlan, maxMTU: 1500}, {manager: macvlan, maxMTU: 9000}]", "mtu: 9000", ""},
		{"[{manager: macvlan}]", "vf: {maxTxRate: 1}", "remove spec.vf"},
		{"[{manager: sr-iov}]", "vf: {maxTxRate: 1}", ""},
		{"[{manager: macvlan}]", "interface: {rings: {rx: 512}}", "no hardware queues"},
		{"[{manager: sr-iov}]", "interface: {rings: {rx: 512}}", ""},
		{"[{manager: sr-iov}]", "{interface: {rings: {rx: 512}}, deviceClass: {driver: vfio-pci}}", "keeps its kernel driver"},
		{"[{manager: macvlan}]", "deviceClass: {clock: Read}", "no clock"},
		{"[{manager: sr-iov}]", "deviceClass: {clock: Read}", ""},
		{"[{manager: sr-iov}]", "deviceClass: {clock: Steer}", "no clock"},
		{"[{manager: netdev}]", "deviceClass: {clock: Steer}", ""},
		{"[{manager: netdev, noRDMA: true}]", "deviceClass: {rdma: true}", "no RDMA device"},
		{"[{manager: bridge, noVLANFiltering: true}]", "vlan: 7", "vlan_filtering 1"},
		{"[{manager: bridge, noVLANFiltering: true}]", "{}", ""},
		{"[{manager: sr-iov}]", "reachableFromNode: true", "only for macvlan and ipvlan"},
		{"[{manager: ipvlan}]", "reachableFromNode: true", ""},
		{"[{manager: sr-iov, fault: no carrier}]", "{}", "no carrier"},
	} {
		var nics []v2alpha1.NICStatus
		var spec networkSpec
		require.NoError(t, yaml.UnmarshalStrict([]byte(c.nics), &nics))
		require.NoError(t, yaml.UnmarshalStrict([]byte(c.spec), &spec))
		v := Fit(&spec, spec.Vlan, nics...)
		require.Equal(t, c.want == "", v.State == Serves, c)
		require.Contains(t, v.String(), c.want, c)
	}
}
