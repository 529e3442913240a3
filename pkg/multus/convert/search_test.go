// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func TestLongSearches(t *testing.T) {
	limits := func(list string) string {
		return "---\n{kind: Pod, metadata: {name: p}, spec: {containers: [{resources: {limits: {" +
			strings.ReplaceAll(list, "r", "openshift.io/r") + "}}}]}}\n"
	}
	for name, c := range map[string]struct {
		vfs, workloads string
		want           []string
		warns          bool
	}{
		"two networks":            {workloads: deployment("n0,n1")},
		"three networks":          {workloads: deployment("n0,n1,n2"), want: []string{"r0", "r1", "r2"}},
		"three networks, few VFs": {vfs: "#0-7", workloads: deployment("n0,n1,n2")},
		"three networks on a PF":  {workloads: deployment("n0,n0,n0"), want: []string{"r0"}},
		"three limits":            {workloads: limits("r0: 1, r1: 1, r2: 1"), want: []string{"r0", "r1", "r2"}},
		"two limits and a GPU":    {workloads: limits("r0: 1, r1: 1, nvidia.com/gpu: 1")},
		"one limit of four":       {workloads: limits("r0: 4")},
		"another pod needs two VFs of a PF": {
			workloads: deployment("n0,n1,n2") + limits("r0: 2"), want: []string{"r1", "r2"},
		},
		"limits of two": {workloads: limits("r0: 2, r1: 2"), warns: true},
	} {
		t.Run(name, func(t *testing.T) {
			input := c.workloads
			for i := range 4 {
				spec := fmt.Sprintf("resourceName: r%d, nicSelector: {pfNames: ['eth%[1]d%s']}", i, c.vfs)
				input += strings.Replace(policy(fmt.Sprint("p", i), spec), "numVfs: 4", "numVfs: 64", 1) +
					definition(fmt.Sprint("red/n", i), fmt.Sprint("openshift.io/r", i), "{type: sriov}")
			}
			result := mustConvert(t, defaults(), input)
			var got []string
			configs := objectsOf[v2alpha1.CiliumNetworkDriverClusterConfig](t, result, v2alpha1.ClusterConfigKind)
			for _, pool := range configs[0].Spec.Spec.Pools {
				if pool.Publish == v2alpha1.PublishPFs {
					got = append(got, pool.PoolName)
				}
			}
			require.Equal(t, c.want, got)
			require.Equal(t, c.warns, strings.Contains(strings.Join(result.Summary, "\n"), "stall the scheduler"))
		})
	}
}

func TestNamedVFRulesOutPFs(t *testing.T) {
	var addresses []string
	for i := range 8 {
		addresses = append(addresses, fmt.Sprintf(`"0000:03:10.%d"`, i))
	}
	input := pluginConfig(`{"resourceName": "r", "selectors": {"pciAddresses": [`+strings.Join(addresses, ", ")+`]}}`) +
		definition("red/n", "intel.com/r", "{type: sriov}") + deployment("n,n,n,n")
	for named, want := range map[string]bool{"": true, definition("red/one", "", `{type: sriov, deviceID: "0000:03:10.1"}`): false} {
		result := mustConvert(t, defaults(), input+named)
		configs := objectsOf[v2alpha1.CiliumNetworkDriverClusterConfig](t, result, v2alpha1.ClusterConfigKind)
		require.Equal(t, want, configs[0].Spec.Spec.Pools[0].Publish == v2alpha1.PublishPFs)
	}
}
