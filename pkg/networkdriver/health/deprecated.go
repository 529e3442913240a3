// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package health forwards to internal/agent/health.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package health

import (
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/internal/agent/health"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

type (
	Metrics = health.Metrics
	Pods    = health.Pods
	Kernel  = health.Kernel
	Events  = health.Events
	Params  = health.Params
	Room    = health.Monitor
)

func Taints(h *tables.DeviceHealth, effect string) []resourceapi.DeviceTaint {
	return health.Taints(h, effect)
}

func CannotServe(h *tables.DeviceHealth) bool {
	return health.CannotServe(h)
}

func NewMetrics() *Metrics {
	return health.NewMetrics()
}

func New(p Params) *Room {
	return health.New(p)
}
