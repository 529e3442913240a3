// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package lastlog forwards to internal/util/lastlog.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package lastlog

import "github.com/cilium/networkdriver/internal/util/lastlog"

type Ring = lastlog.Ring

const Size = lastlog.Size

func New() *Ring {
	return lastlog.New()
}
