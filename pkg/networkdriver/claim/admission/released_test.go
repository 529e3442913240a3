// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission_test

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
)

// The network, the wish, and the record of the claim are those that 0.11.0 has stored. That release named a device's
// pool after the NIC's oldest network, which may be gone.
func TestClaimsOfRelease0110ReturnAfterAReboot(t *testing.T) {
	read := func(file string) []byte {
		data, err := os.ReadFile(filepath.Join("../../../../api/released/v0.11.0/stored", file))
		require.NoError(t, err)
		return data
	}
	var network v2alpha1.CiliumNetworkDriverNetwork
	var config v2alpha1.CiliumNetworkDriverNodeConfig
	require.NoError(t, yaml.UnmarshalStrict(read("resources/network-device.json"), &network))
	require.NoError(t, yaml.UnmarshalStrict(read("resources/nodeconfig-wishes.json"), &config))
	require.Equal(t, config.Wishes[0], *network.Spec.Wish(), "the operators of both releases write the same wish")

	for name, c := range map[string]struct{ pool, vf string }{
		"from its own pool":                  {"sriov-ens1f0", "0000-01-10-0"},
		"from the pool of a deleted network": {"first", "0000-01-10-0"},
		"with a VF of a deleted network":     {"first", "0000-01-11-2"},
	} {
		t.Run(name, func(t *testing.T) {
			n := &modelNetwork{network.Name, network.Spec}
			m := &model{t: t, random: rand.New(rand.NewPCG(0, 0)), seen: map[string]int{}, config: config}
			m.config.Spec = *config.Spec.DeepCopy()
			m.config.Spec.Default()
			m.reboot()
			m.networks = []*modelNetwork{n}
			m.converge()
			pod, found := m.schedule(n)
			require.True(t, found)
			result := &pod.claim.Status.Allocation.Devices.Results[0]
			result.Pool = claimtest.NodeName + "/" + c.pool
			result.Device = c.vf
			pod.claim.Status.Devices = []resourceapi.AllocatedDeviceStatus{{
				Driver: result.Driver, Pool: result.Pool, Device: result.Device,
				Data: &runtime.RawExtension{Raw: read("claim-status/version13-spoofing.json")},
			}}
			waiting := admission.WaitingOf(pod.claim, claimtest.Driver, claimtest.NodeName)
			require.Equal(t, wishes.Recorded, waiting.Allocations[0].Stage)

			m.pods = []modelPod{pod}
			m.reboot()
			require.Equal(t, []string{c.pool, c.vf}, []string{m.node.Row(c.vf).Pool, m.node.Row(c.vf).DeviceName})
		})
	}
}
