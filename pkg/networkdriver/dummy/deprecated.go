// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

//lint:file-ignore SA1019 This file forwards released names, some of which are deprecated at their new place too.

// Package dummy forwards to internal/agent/device/dummy.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package dummy

import (
	"log/slog"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/internal/agent/device/dummy"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

type Manager = dummy.Manager

const MaxCount = dummy.MaxCount

func Kind() types.Kind {
	return device.ToKind(dummy.Kind())
}

func New(log *slog.Logger, cfg *v2alpha1.DummyDeviceManagerConfig) *Manager {
	return dummy.New(log, cfg)
}
