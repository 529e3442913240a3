// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/docs"
)

// TestPages runs the commands of the manual that apply to a cluster like this one.
func TestPages(t *testing.T) { startChart(t).runPages("") }

// runPages runs the commands of the pages whose path starts with the prefix.
func (e *T) runPages(prefix string) {
	blocks, err := docs.Blocks(repository)
	require.NoError(e, err)
	ran := 0
	for _, b := range blocks {
		if b.Lang != docs.Shell || !strings.HasPrefix(b.File, prefix) {
			continue
		}
		began := time.Now()
		var out string
		switch b.Mark {
		case "":
			out, err = e.Shell(e.ctx, repository, b.Text, nil)
		case docs.OnNode:
			out, err = e.node.Run(e.ctx, "set -e\n"+b.Text)
		default:
			continue
		}
		require.NoError(e, err, "%s\n%s%s", b, b.Text, out)
		e.Logf("%s: %.1f s", b, time.Since(began).Seconds())
		ran++
	}
	require.NotZero(e, ran)
}
