// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package stage forwards to internal/util/stage.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package stage

import "github.com/cilium/networkdriver/internal/util/stage"

const (
	None  = stage.None
	Other = stage.Other
)

func In(value string, err error) error {
	return stage.In(value, err)
}

func Of(err error) string {
	return stage.Of(err)
}
