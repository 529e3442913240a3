// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

func TestPoolRefusesRDMA(t *testing.T) {
	card := rdma.IBDevice{Name: "mlx5_3"}
	for name, test := range map[string]struct {
		device                      rdma.IBDevice
		mode, claims                string
		byPool, byFlag, wantRefusal bool
	}{
		"kernel's default":      {device: card, mode: rdma.ModeShared, wantRefusal: true},
		"flag, restricted pool": {device: card, mode: rdma.ModeShared, byFlag: true, wantRefusal: true},
		"flag, open pool":       {device: card, mode: rdma.ModeShared, byFlag: true, claims: v2alpha1.ClaimsAny},
		"the pool's field":      {device: card, mode: rdma.ModeShared, byPool: true},
		"exclusive":             {device: card, mode: rdma.ModeExclusive},
		"Soft-RoCE":             {device: rdma.IBDevice{Name: "rxe0", Soft: true}, mode: rdma.ModeShared},
		"no RDMA device":        {mode: rdma.ModeShared},
	} {
		t.Run(name, func(t *testing.T) {
			config := &v2alpha1.CiliumNetworkDriverNodeConfig{}
			config.Spec.Pools = []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{
				PoolName: "p", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{}, Claims: test.claims,
				AllowSharedRDMA: test.byPool,
			}}
			v := View{
				RDMAMode: test.mode, Pools: []string{"p"}, Advertised: map[string]int{"p": 1}, PoolMessages: map[string]string{},
			}
			devices := []*tables.DRADevice{{Name: "a", Dev: &claimtest.FakeDevice{Name: "a", RDMA: test.device}}}
			v.AddRefusedRDMA(config.Spec.Pools, devices, test.byFlag)
			config.Status = v.Status()

			plain := &v2alpha1.CiliumNetworkDriverNetworkSpec{}
			_, verdict := serving.Of(config).Network(plain, nil)
			require.Zero(t, verdict, "a network without RDMA works")
			plain.DeviceClass = &v2alpha1.NetworkDeviceClass{RDMA: true}
			_, verdict = serving.Of(config).Network(plain, nil)
			require.Equal(t, config.Status.Pools[0].Message, verdict.Detail)
			if test.wantRefusal {
				require.Regexp(t, "allowSharedRDMA: true.*netns_mode=0", verdict.Detail)
			} else {
				require.Zero(t, verdict)
			}
		})
	}
}
