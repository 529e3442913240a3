// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apiextensionsclient "k8s.io/apiextensions-apiserver/pkg/client/clientset/clientset/typed/apiextensions/v1"

	"github.com/cilium/networkdriver/api/crds"
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
)

// The PFs of several nodes fill a range at the same time, and each finds its block again.
func TestAPIGUIDBlocksAreUnique(t *testing.T) {
	server, err := lab.StartControlPlane(t.Context(),
		lab.ControlPlaneOptions{Dir: t.TempDir(), Bin: []string{testenv.KubeBin(t)}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Stop()) })
	config, err := server.RESTConfig()
	require.NoError(t, err)
	require.NoError(t, crds.Install(t.Context(), apiextensionsclient.NewForConfigOrDie(config)))

	const pfs = 32
	within := v2alpha1.GUIDRange{From: "02:00:00:00:00:00:00:00", To: "02:00:00:00:00:00:1f:ff"}
	reserve := func(pf int) (uint64, error) {
		blocks, err := NewGUIDBlocks(config, fmt.Sprint("node", pf/8))
		if err != nil {
			return 0, err
		}
		return blocks.Reserve(t.Context(), within, fmt.Sprint("0000:03:00.", pf%8), 0)
	}
	reserveAll := func() (got [pfs]uint64) {
		var wg sync.WaitGroup
		for pf := range pfs {
			wg.Go(func() {
				var err error
				got[pf], err = reserve(pf)
				assert.NoError(t, err)
			})
		}
		wg.Wait()
		return got
	}
	var want []uint64
	for i := range uint64(pfs) {
		want = append(want, 0x0200000000000000+i*256)
	}
	got := reserveAll()
	require.ElementsMatch(t, want, got)
	_, err = reserve(pfs)
	require.ErrorContains(t, err, "all 32 blocks of the range are reserved")

	within.To = "02:00:00:00:00:00:20:ff"
	require.Equal(t, got, reserveAll())
	last, err := reserve(pfs)
	require.NoError(t, err)
	require.Equal(t, uint64(0x0200000000002000), last)
}
