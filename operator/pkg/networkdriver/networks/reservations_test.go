// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networks

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestOverdue checks that a namespace whose pods keep changing names loses only its own reservations.
func TestOverdue(t *testing.T) {
	until := time.Now()
	released := func(namespace string, after time.Duration) *address {
		return &address{namespace: namespace, released: until.Add(after)}
	}
	all := []*address{released("red", 1), released("red", 4), released("red", 3), released("blue", 2), released("blue", 0), {namespace: "red"}}
	over, next := overdue(slices.Values(all), until, 0)
	require.Equal(t, []*address{all[4]}, over)
	require.EqualValues(t, 1, next)
	over, next = overdue(slices.Values(all), until, 2)
	require.Equal(t, []*address{all[0], all[4]}, over)
	require.EqualValues(t, 2, next)
}
