// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package driverbind forwards to internal/kernel/driverbind.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package driverbind

import (
	"context"

	"github.com/cilium/networkdriver/internal/kernel/driverbind"
)

type (
	Bus     = driverbind.Bus
	Changes = driverbind.Changes
)

const (
	NoOverride      = driverbind.NoOverride
	ComebackTimeout = driverbind.InterfaceTimeout
)

func IsName(name string) bool {
	return driverbind.IsName(name)
}

func AwaitInterface(ctx context.Context, driver string, made func() (bool, error)) error {
	return driverbind.AwaitInterface(ctx, driver, made)
}
