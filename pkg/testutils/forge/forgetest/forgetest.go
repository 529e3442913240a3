// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package forgetest sends the frames of package forge between network namespaces.
package forgetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/forge"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// Port is a link in the network namespace at a path.
type Port struct{ NetNS, Link string }

// Heard sends broadcasts from one port, and returns the names of those that a packet socket on the other port gets. An
// untagged frame follows them, and must arrive.
func Heard(tb testing.TB, from, to Port, frames map[string]forge.Frame) []string {
	tb.Helper()
	listener, err := testenv.InNetNS(to.NetNS, func() (forge.Listener, error) { return forge.Listen(to.Link) })
	require.NoError(tb, err)
	defer listener.Close()
	require.NoError(tb, listener.SetDeadline(time.Now().Add(10*time.Second)))
	var marked []forge.Frame
	for name, frame := range frames {
		marked = append(marked, frame.Marked(name))
	}
	marked = append(marked, forge.Plain().Marked("last"))
	_, err = testenv.InNetNS(from.NetNS, func() (any, error) { return nil, forge.Packet.Send(from.Link, marked...) })
	require.NoError(tb, err)
	heard, err := listener.Until("last")
	require.NoError(tb, err)
	return heard
}
