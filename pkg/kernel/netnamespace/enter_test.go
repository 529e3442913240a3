// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netnamespace_test

import (
	"errors"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestDoReturnsTheThread(t *testing.T) {
	testenv.Privileged(t)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	current := func() netnamespace.ID {
		ns, err := netnamespace.Open("/proc/thread-self/ns/net")
		require.NoError(t, err)
		defer ns.Close()
		return ns.ID
	}
	other, err := netnamespace.New()
	require.NoError(t, err)
	defer other.Close()
	own := current()
	failure := errors.New("the work has failed")

	require.Equal(t, failure, other.Do(func() error {
		require.Equal(t, other.ID, current())
		require.NoError(t, other.Do(func() error { return nil }))
		require.Equal(t, other.ID, current(), "an inner call must not leave")
		return failure
	}))
	require.Equal(t, own, current())

	require.Panics(t, func() { _ = other.Do(func() error { panic(failure) }) })
	require.Equal(t, own, current())
}
