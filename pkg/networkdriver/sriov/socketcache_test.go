// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/nic"
)

func TestSpare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s socketCache
		var opened []*nic.Place
		open := func() (*nic.Place, error) {
			host, err := nic.OpenOwn(slog.New(slog.DiscardHandler), "")
			opened = append(opened, host)
			return host, err
		}
		ask := func(host *nic.Place) error {
			_, err := host.ByIndex(1)
			return err
		}
		stillOpen := func() (count int) {
			for _, host := range opened {
				if ask(host) == nil {
					count++
				}
			}
			return count
		}

		for range 3 {
			require.NoError(t, s.use(open, ask))
			after(socketIdleTimeout / 2)
		}
		require.Len(t, opened, 1, "one serves calls that follow each other")

		require.NoError(t, s.use(open, func(outer *nic.Place) error {
			return s.use(open, func(inner *nic.Place) error {
				require.NotSame(t, outer, inner, "a call that hangs holds no other up")
				return nil
			})
		}))
		require.Equal(t, 1, stillOpen())

		failure := errors.New("interrupted")
		require.ErrorIs(t, s.use(open, func(*nic.Place) error { return failure }), failure)
		require.Zero(t, stillOpen())

		require.NoError(t, s.use(open, ask))
		after(socketIdleTimeout)
		require.Zero(t, stillOpen())
	})
}
