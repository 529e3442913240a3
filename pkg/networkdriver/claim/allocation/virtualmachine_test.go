// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestVirtualMachines(t *testing.T) {
	source := kubevirt.VM{Name: "db", UID: "1"}
	target := kubevirt.VM{Name: "db", UID: "1", Target: true}
	owner := v2alpha1.AddressVirtualMachine{Name: "db", UID: "1", Interface: "pod0"}
	reserved := owner
	reserved.Reserved = true
	plugging := target
	plugging.MACs = map[string]string{"pod1": "02:00:5e:10:00:07"}
	dhcp := &v2alpha1.NetworkDHCP{}
	for name, c := range map[string]struct {
		network          types.Network
		vm               kubevirt.VM
		unread           error
		want             *types.VirtualMachine
		refusal, warning string
	}{
		"another pod": {network: types.Network{ForVirtualMachines: true}},
		"a source": {
			network: types.Network{ForVirtualMachines: true, DHCP: dhcp}, vm: source,
			want: &types.VirtualMachine{AddressVirtualMachine: owner},
		},
		"a target with reuse": {
			network: types.Network{ForVirtualMachines: true, Offer: &types.Offer{Reserve: true}}, vm: target,
			want: &types.VirtualMachine{AddressVirtualMachine: reserved, Target: true},
		},
		"a target with a lease": {
			network: types.Network{ForVirtualMachines: true, DHCP: dhcp}, vm: target, refusal: "the guest runs DHCP itself",
		},
		"a target with a node's prefix": {
			network: types.Network{ForVirtualMachines: true, Offer: &types.Offer{PerNode: true}}, vm: target, refusal: "perNode",
		},
		"a source with policy routing": {
			network: types.Network{ForVirtualMachines: true, DHCP: dhcp, PolicyRouting: true}, vm: source,
			want: &types.VirtualMachine{AddressVirtualMachine: owner}, warning: "RouteNotOffered.*preferred",
		},
		"an unread pod":           {network: types.Network{ForVirtualMachines: true}, unread: errors.New("down"), refusal: "down"},
		"an unread pod elsewhere": {unread: errors.New("down")},
		"a source elsewhere":      {network: types.Network{DHCP: dhcp}, vm: source},
		"a target elsewhere": {
			network: types.Network{Offer: &types.Offer{}}, vm: target,
			warning: "AddressNotKept.*no other pod gets.*addressOwner: VirtualMachine",
		},
		"a target with a lease elsewhere": {network: types.Network{DHCP: dhcp}, vm: target, refusal: "runs DHCP itself"},
		"a new interface with a lease":    {network: types.Network{DHCP: dhcp}, vm: plugging},
		"a target without IPAM elsewhere": {vm: target, warning: "AddressNotKept.*spoof check"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, "a")
			f.Networks.ByName["lan"] = &c.network
			f.Admission.VirtualMachineOf = func(context.Context, *tables.DRAAllocation) (kubevirt.VM, error) {
				return c.vm, c.unread
			}
			_, err := f.Prepare(t.Context(), newClaim("c", with("net", "a"), fromClaim(`{"network":"lan","podIfName":"pod0"}`)))
			if c.refusal != "" {
				require.ErrorContains(t, err, c.refusal)
				require.Equal(t, c.unread == nil, admission.IsPermanent(err))
				return
			}
			require.NoError(t, err)
			config := f.Row("a").Config
			require.Equal(t, c.want, config.VirtualMachine())
			require.Nil(t, config.Joined.Reservation)
			if c.warning == "" {
				require.Empty(t, f.Host.Events)
			}
			require.Regexp(t, c.warning, strings.Join(f.Host.Events, "\n"))
			if config.UsesDHCP() {
				return // the fixture has no server
			}
			row := f.Row("a")
			require.NoError(t, f.Executor.AttachFor(t.Context(), types.Sandbox{
				ID: "sandbox", NetNS: "/run/netns/pod", PodUID: row.PodUID, PodNamespace: row.ClaimNamespace,
			}, executor.Caller{}))
			require.Equal(t, c.want != nil && c.want.Target, f.Row("a").Config.Silent)
			require.Equal(t, c.want != nil, f.Row("a").Config.Guest == types.GuestWithPodNetwork)
		})
	}
}
