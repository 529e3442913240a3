// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tap

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
)

func TestCaptureNeedsNoExamples(t *testing.T) {
	for keepsExamples, warnings := range map[bool]int{false: 0, true: 1} {
		s := &stream{queue: newQueue(0), rules: firewall.Kernel{KeepsExamples: keepsExamples}}
		require.NoError(t, s.open(t.Context(), target{pod: "default/app", netns: filepath.Join(t.TempDir(), "missing")}))
		require.Len(t, s.opened, 1)
		require.Len(t, s.queue.takeNews().Warnings, warnings)
	}
}
