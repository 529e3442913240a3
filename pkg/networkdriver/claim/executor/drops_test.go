// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

type recordedDrops []string

func (d *recordedDrops) Resume(i podinterface.Interface) {
	*d = append(*d, "resume in "+i.Link().NetNS)
}
func (d *recordedDrops) End(i podinterface.Interface) { *d = append(*d, "end in "+i.Link().NetNS) }

func TestDropsAreReadWhenALinkIsFoundAndBeforeItLeaves(t *testing.T) {
	f := newFixture(t)
	pod := newSandbox("pod", "s1")
	var calls recordedDrops
	f.deps.Drops = &calls
	f.prepareVF("vf", "0000:03:00.1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	require.Empty(t, calls, "the counters of a new pod begin at zero")

	f.insert(f.row("vf").With(unlocate))
	pod.Populated = true
	for range 2 {
		f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
	}
	require.NoError(t, f.Detach(t.Context(), pod))
	require.Equal(t, recordedDrops{"resume in /run/netns/s1", "end in /run/netns/s1"}, calls)
}
