// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"iter"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// renamedPools has every device in a pool that another network's change has renamed.
type renamedPools struct{ admission.Pools }

func (renamedPools) Of(*tables.DRADevice, iter.Seq[*tables.DRAAllocation]) string { return "renamed" }

func TestRecordOfAShareInARenamedPool(t *testing.T) {
	r := newRestored(t, claimtest.NewAPI(pfClaim("a", recordedVF("a", "a", "eth0", nil))))
	r.restorer.Pools = renamedPools{r.restorer.Pools}
	require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("pod-a", "a")}))
	require.Len(t, r.Rows(), 1, r.log.String())
	require.Equal(t, "pool", r.Row("a").Pool)
}

func TestRecordOfAParentUnderAnotherName(t *testing.T) {
	wish := &v2alpha1.Wish{DeviceChoice: v2alpha1.DeviceChoice{
		Macvlan: &v2alpha1.MacvlanParent{IfName: "uplink"}, OtherIfNames: []string{"eno1"},
	}}
	for parent, isRestored := range map[string]bool{
		"macvlan-uplink": true, "macvlan-eth1": true, "macvlan-eno1": true, "macvlan-eth2": false, "ipvlan-eth1": false,
	} {
		record := changed(func(r *types.Record) {
			r.Version = types.RecordVersion
			r.Config = types.DeviceConfig{Network: "lan", Joined: &types.Network{}}
			r.Device = []byte(`{"name":"a","found":true,"of":"` + parent + `"}`)
		})
		r := newRestored(t, claimtest.NewAPI(
			newClaim("c", forPod("p"), with("net", "a"), fromClaim(`{"network":"lan"}`), recorded("a", record))))
		r.Networks.ByName["lan"] = &types.Network{Wish: wish}
		r.restorer.NICs = func(names []string) (wishes.NodeFacts, error) {
			require.Equal(t, []string{"uplink", "eno1"}, names)
			return wishes.NodeFacts{NICs: map[string]string{"uplink": "eth1", "eth1": "eth1", "eth2": "eth2"}}, nil
		}
		require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c")}))
		require.Equal(t, isRestored, len(r.Rows()) == 1, "%s: %s", parent, r.log)
	}
}
