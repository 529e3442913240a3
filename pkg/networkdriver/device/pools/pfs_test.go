// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package pools

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/dynamic-resource-allocation/cel"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/sriov"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

type rdmaVF struct{ device.Extended }

func (v rdmaVF) Attrs() types.Attributes { return v.Info().Attributes() }

func (v rdmaVF) Info() device.Info {
	info := v.Extended.Info()
	info.RDMAName = "mlx5_2"
	return info
}

func newVF(addr string) types.Device { return &sriov.VFDevice{Addr: addr, PFName: "ens1"} }

// After a restart, the agent knows no RDMA device of a VF that is bound to vfio-pci.
func TestHeldVFTakesNoAttributeFromItsPF(t *testing.T) {
	held := newVF("0000:03:00.1")
	free := rdmaVF{device.From(newVF("0000:03:00.2"))}
	use := Use{Prepared: []*tables.DRAAllocation{{
		Pool: "a", DeviceName: "held", PreparedDevice: held, Config: types.DeviceConfig{PFShare: &types.PFShare{Device: PFOf(held)}},
	}}}
	published, _ := use.GroupVFs(Assignment{"a": {{Name: "free", Dev: free}}}, []string{"a"})
	require.Len(t, published["a"], 1)
	require.True(t, *published["a"][0].Dev.Attrs()["rdma"].BoolValue)

	published, _ = use.GroupVFs(nil, []string{"a"})
	require.Equal(t, "ens1", *published["a"][0].Dev.Attrs()["pfName"].StringValue, "a full PF keeps its attributes")
}

func TestManualsSelectorSurvivesAPublishedPF(t *testing.T) {
	page, err := os.ReadFile("../../../../Documentation/operations/scheduling.md")
	require.NoError(t, err)
	guarded := regexp.MustCompile("`(device.attributes.*vfID.*)`").FindSubmatch(page)
	require.NotEmpty(t, guarded)
	matches := func(expression string, d types.Device) (bool, error) {
		compiled := cel.GetCompiler(cel.Features{}).CompileCELExpression(expression, cel.Options{})
		require.Nil(t, compiled.Error)
		found, _, err := compiled.DeviceMatches(t.Context(), cel.Device{Driver: v2alpha1.DefaultDriverName, Attributes: d.Attrs()})
		return found, err
	}
	vf := newVF("0000:03:00.1")
	published := &pf{vfs: []types.Device{vf}}
	_, err = matches(`device.attributes["networkdriver.cilium.io"].vfID < 4`, published)
	require.ErrorContains(t, err, "no such key")
	for want, d := range map[bool]types.Device{true: vf, false: published} {
		found, err := matches(string(guarded[1]), d)
		require.NoError(t, err)
		require.Equal(t, want, found)
	}
}
