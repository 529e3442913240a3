// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

// namedNIC is a device of which only the manager and the NIC matter.
type namedNIC struct {
	device.Extended
	info device.Info
}

func (n namedNIC) Info() device.Info                                      { return n.info }
func (n namedNIC) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool { return n.info.Match(f) }

type networkOnly struct{ Pools }

func (networkOnly) ClaimParameters(string) (string, bool) { return v2alpha1.ClaimsNetworkOnly, true }

func TestOneNetworksWishWidensNoOther(t *testing.T) {
	wish := func(text string) *v2alpha1.Wish {
		var spec v2alpha1.CiliumNetworkDriverNetworkSpec
		require.NoError(t, yaml.UnmarshalStrict([]byte(text), &spec))
		return spec.Wish()
	}
	plain := wish("device: {nic: {ifName: eth1}}")
	dpdk := wish("{device: {nic: {ifName: eth1}}, deviceClass: {driver: vfio-pci}}")
	shared := wish("device: {nic: {ifName: eth1}, allowSharedRDMA: true}")
	otherNIC := wish("device: {nic: {ifName: eth2}}")
	elsewhere := wish("device: {nic: {ifName: eth1}, nodeSelector: {matchLabels: {a: b}}}")
	skipped := wish("device: {macvlan: {ifName: eth1}}")
	config := &v2alpha1.CiliumNetworkDriverNodeConfig{Wishes: []v2alpha1.Wish{*shared, *dpdk, *plain, *otherNIC, *skipped}}
	config.Spec.Default()
	merged := wishes.Merge(config, wishes.NodeFacts{})
	c := partialChecker(Params{
		Pools: networkOnly{}, Wishes: func() *wishes.Merged { return merged },
		Pool:     func(string) v2alpha1.CiliumNetworkDriverDevicePoolConfig { return merged.Spec.Pools[0] },
		RDMAMode: func() (string, error) { return rdma.ModeShared, nil },
	})
	const manager = "netdev"
	vfio := types.DeviceConfig{Driver: v2alpha1.DriverVFIO}
	withRDMA := types.DeviceConfig{RDMA: true}
	for name, test := range map[string]struct {
		wish    *v2alpha1.Wish
		config  types.DeviceConfig
		refusal string
	}{
		"its own NIC":             {plain, types.DeviceConfig{}, ""},
		"another NIC":             {otherNIC, types.DeviceConfig{}, "allows only netdev devices of eth2"},
		"other nodes":             {elsewhere, types.DeviceConfig{}, "has not been configured"},
		"skipped":                 {skipped, types.DeviceConfig{}, "has skipped"},
		"its own VFIO":            {dpdk, vfio, ""},
		"another's VFIO":          {plain, vfio, "does not allow vfio-pci"},
		"VFIO by a list of pools": {nil, vfio, "does not allow vfio-pci"},
		"its own shared RDMA":     {shared, withRDMA, ""},
		"another's shared RDMA":   {plain, withRDMA, "shares RDMA devices among all pods"},
	} {
		w := &wanted{
			pool: "nic-eth1", wish: test.wish, config: test.config, manager: manager,
			entry: &tables.DRADevice{Dev: namedNIC{info: device.Info{Traits: device.Traits{Manager: manager}, KernelIfName: "eth1"}}},
		}
		err := errors.Join(c.checkWish(w), c.checkRDMA(w, rdma.IBDevice{Name: "mlx5_0"}))
		if test.refusal == "" {
			require.NoError(t, err, name)
		} else {
			require.ErrorContains(t, err, test.refusal, name)
		}
	}
}
