// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package gatehook forwards to internal/agent/containerfiles/gatehook.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package gatehook

import (
	"io"

	"github.com/cilium/networkdriver/internal/agent/containerfiles/gatehook"
)

type (
	Place  = gatehook.Place
	Device = gatehook.Device
	Group  = gatehook.Group
)

const (
	Timeout = gatehook.Timeout
	Suffix  = gatehook.Suffix
)

func Run(state io.Reader, file string, groups []string) error {
	return gatehook.Run(state, file, groups)
}
