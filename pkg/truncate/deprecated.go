// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package truncate forwards to internal/util/truncate.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package truncate

import "github.com/cilium/networkdriver/internal/util/truncate"

func UTF8(text string, limit int) string {
	return truncate.UTF8(text, limit)
}
