// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func TestInterfacesAreBounded(t *testing.T) {
	all := []v2alpha1.HostInterface{{Name: "pf", MaxVFs: 8}}
	_, hasMore := bounded(all)
	require.False(t, hasMore)
	for i := range v2alpha1.MaxHostInterfaces {
		all = append(all, v2alpha1.HostInterface{Name: fmt.Sprint("eth", i)})
	}
	list, hasMore := bounded(all)
	require.True(t, hasMore)
	require.Len(t, list, v2alpha1.MaxHostInterfaces)
	require.Equal(t, "pf", list[0].Name)
}

func TestLinksOfPodsAreNotReported(t *testing.T) {
	for name, want := range map[string]bool{
		"lxc0123": true, "cali0123": true, "eni0123": true, "veth0123": true, "eth1": false, "ens1f0": false,
		"uplink0": false, "veth0": false, "ndb0123": true, "cni-nd0123": true,
	} {
		require.Equal(t, want, isForPods(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: name}}), name)
	}
}
