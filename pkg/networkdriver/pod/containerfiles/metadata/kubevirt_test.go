// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package metadata

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/api/metadata/v1alpha1"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

func TestVersionsInFile(t *testing.T) {
	const beta, alpha = "metadata.resource.k8s.io/v1beta1", "metadata.resource.k8s.io/v1alpha1"
	for vm, want := range map[*kubevirt.VM][]string{{}: {beta}, {Name: "db", UID: "1"}: {beta, alpha}} {
		f := newFixture(t)
		f.VMOf = func(kubetypes.UID) kubevirt.VM { return *vm }
		f.Files = New(f.Params)
		k := newKubelet(t, f)
		row := f.row("net", "uid-1", "lan", "vf1")
		check := func(hasNetworkData bool) {
			data, err := os.ReadFile(f.pathOf(row.ClaimRef(), "lan"))
			require.NoError(t, err)
			var versions []string
			for stream := json.NewDecoder(bytes.NewReader(data)); stream.More(); {
				var m v1alpha1.DeviceMetadata // Both versions have the same fields.
				require.NoError(t, stream.Decode(&m))
				require.Equal(t, published("vf1")["ifName"], m.Requests[0].Devices[0].Attributes["ifName"])
				require.Equal(t, hasNetworkData, m.Requests[0].Devices[0].NetworkData != nil)
				versions = append(versions, m.APIVersion)
			}
			require.Equal(t, want, versions)
		}
		k.mustPrepare(k.claim("net", "uid-1"))
		check(false)
		f.GateOpened = func(kubetypes.UID, string) bool { return false } // The file is then rewritten in place.
		require.NoError(t, f.Update([]*tables.DRAAllocation{attached(row)}))
		check(true)
	}
}
