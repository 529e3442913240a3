// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
)

func TestMismatches(t *testing.T) {
	c := newCard()
	c.words[unix.ETHTOOL_GCOALESCE][9] = 1
	before := c.read(t)
	c.words[unix.ETHTOOL_GCOALESCE][0] = 50
	c.key[0]++
	require.Empty(t, before.Mismatches(c.read(t)), "the driver changes these by itself")

	c.words[unix.ETHTOOL_GRINGPARAM][4] = 64
	c.rules[9] = true
	require.Equal(t, []Mismatch{
		{Setting: "flow rules", Want: []uint32{3}, Now: []uint32{3, 9}},
		{Setting: RingSizes, IsTuning: true, Want: []uint32{512, 0, 0, 256}, Now: []uint32{64, 0, 0, 256}},
	}, before.Mismatches(c.read(t)))
	require.Empty(t, before.Mismatches(nil))
}

// closedUntil answers for RSS as bnxt does while its interface is closed.
func (c *card) closedUntil(open time.Time) driver {
	return func(data []byte) error {
		err := c.ask(data)
		if request(data).get(0) == unix.ETHTOOL_GRSSH && time.Now().Before(open) {
			clear(data[rxfhTable:])
		}
		return err
	}
}

func TestBlankHashingIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCard()
		before := c.read(t)
		closed := c.closedUntil(time.Now().Add(time.Hour))
		whileClosed, err := read(closed, "c0", slog.New(slog.DiscardHandler))
		require.NoError(t, err)
		require.NotContains(t, whileClosed, ReceiveHashing)

		blank, err := hashing.read(closed)
		require.NoError(t, err)
		require.NoError(t, hashing.restore(t.Context(), c.ask, blank, true), "an older journal has such a record")
		require.Empty(t, Settings{ReceiveHashing: blank}.Mismatches(before))
		require.Zero(t, c.changed)

		require.NoError(t, hashing.restore(t.Context(), closed, before[ReceiveHashing], false))
		require.ErrorIs(t, hashing.restore(t.Context(), closed, before[ReceiveHashing], true), errBlank)
		c.table[0] = 3
		opening := c.closedUntil(time.Now().Add(12 * time.Second))
		require.NoError(t, hashing.restore(t.Context(), opening, before[ReceiveHashing], true))
		require.Equal(t, before, c.read(t))
	})
}

func TestHashingThatAPodHasZeroedIsRestored(t *testing.T) {
	c := newCard()
	before := c.read(t)
	clear(c.table[:])
	clear(c.key[:])
	require.True(t, hashing.isBlank(c.read(t)[ReceiveHashing]))
	require.NoError(t, hashing.restore(t.Context(), c.ask, before[ReceiveHashing], false))
	require.Equal(t, before, c.read(t))
}

func TestTableIsRestoredBesideReadOnlyKey(t *testing.T) {
	c := newCard()
	c.table[0] = 3
	before := c.read(t)
	c.spread()
	c.key[0]++
	d := func(data []byte) error {
		if r := request(data); r.get(0) == unix.ETHTOOL_SRSSH && r.get(rxfhKeySize) > 0 {
			return unix.EOPNOTSUPP
		}
		return c.ask(data)
	}
	require.NoError(t, hashing.restore(t.Context(), d, before[ReceiveHashing], true))
	require.EqualValues(t, 3, c.table[0])
}

func TestSlowWriteIsSentOnce(t *testing.T) {
	for _, delay := range []time.Duration{5 * time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			c := newCard()
			before := c.read(t)
			c.words[unix.ETHTOOL_GRINGPARAM][4] = 64
			start := time.Now()
			var writes [][]byte
			d := func(data []byte) error {
				if request(data).get(0) == unix.ETHTOOL_SRINGPARAM {
					writes = append(writes, slices.Clone(data))
					time.Sleep(2 * time.Second)
					return unix.EBUSY
				}
				if time.Since(start) > delay {
					require.NoError(t, c.ask(writes[0]))
				}
				return c.ask(data)
			}
			err := settingNamed(RingSizes).restore(t.Context(), d, before[RingSizes], true)
			require.Equal(t, delay == time.Hour, err != nil, err)
			require.Len(t, writes, 1)
			require.Less(t, time.Since(start), nicdriver.Timeout+time.Second)
		})
	}
}
