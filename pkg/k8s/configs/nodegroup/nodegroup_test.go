// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodegroup

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

const spec = `{"newer": 1,
	"deviceManagerConfigs": {"sriov": {"enabled": true, "ifaces": [{"ifName": "a", "mtu": 9000}]}},
	"pools": [{"name": "p", "claims": "None", "filter": {"pfNames": ["a"]}}]}`

func TestApplyChangesOnlyWhatAPatchNames(t *testing.T) {
	raw, typed, err := Apply([]byte(spec),
		[]byte(`{"deviceManagerConfigs": {"sriov": {"ifaces": [{"ifName": "b"}, {"ifName": "a", "vfCount": 2}]}}}`),
		[]byte(`{"deviceManagerConfigs": {"sriov": {"ifaces": [{"ifName": "a", "vfCount": 4}]}},
			"pools": [{"name": "q"}, {"name": "p", "claims": null, "filter": {"pfNames": ["b"]}}]}`))
	require.NoError(t, err)
	assert.Equal(t, &v2alpha1.SRIOVDeviceManagerConfig{
		Enabled: true, Ifaces: []v2alpha1.SRIOVDeviceConfig{{IfName: "a", VfCount: 4, MTU: 9000}, {IfName: "b"}},
	}, typed.DeviceManagerConfigs.SRIOV)
	assert.Equal(t, v2alpha1.ClaimsNone, typed.Pools[0].Claims)
	assert.Equal(t, []string{"b"}, typed.Pools[0].Filter.PfNames)
	assert.Contains(t, string(raw), `{"claims":"Any","faultEffect":"NoSchedule","mode":"Attach","name":"q"}`)
	assert.Contains(t, string(raw), `"newer":1`)
}

func TestGroupsAddTheirPFSelectors(t *testing.T) {
	vendor := func(id string) []byte {
		return []byte(`{"deviceManagerConfigs": {"sriov": {"pfSelectors": [{"vendorIDs": ["` + id + `"], "vfCount": 0}]}}}`)
	}
	_, typed, err := Apply([]byte(spec), vendor("15b3"), vendor("8086"), vendor("15b3"))
	require.NoError(t, err)
	assert.Len(t, typed.DeviceManagerConfigs.SRIOV.PFSelectors, 2)
}

func TestParseRefusesWrongPatches(t *testing.T) {
	for patch, want := range map[string]string{
		`{"pools": [{"name": "q", "Claims": "None"}]}`:            `unknown field "pools[0].Claims"`,
		`{"pools": [{"name": "p", "claims": "Any"}]}`:             "only the attributes of pool p",
		`{"pools": [{"name": "q", "claims": "Some"}]}`:            "Unsupported value",
		`{"driverName": "other"}`:                                 "changes spec.spec.driverName",
		`{"deviceManagerConfigs": {"sriov": {"enabled": false}}}`: "can only add",
		`{"deviceManagerConfigs": {"netdev": {}}}`:                "is not enabled",
		`{"pools": {"name": "q"}}`:                                "spec.nodeGroups[0].patch",
	} {
		_, err := Parse([]byte(spec), []v2alpha1.NodeGroup{{Patch: runtime.RawExtension{Raw: []byte(patch)}}})
		assert.ErrorContains(t, err, want)
	}
}
