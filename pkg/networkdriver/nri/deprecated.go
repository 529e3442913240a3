// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

//lint:file-ignore SA1019 This file forwards released names, some of which are deprecated at their new place too.

// Package nri forwards to internal/agent/nri.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package nri

import (
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cilium/networkdriver/internal/agent/nri"
)

type (
	Status  = nri.Status
	Plugin  = nri.Plugin
	Pods    = nri.Pods
	Hooks   = nri.Hooks
	Metrics = nri.Metrics
)

const (
	PluginName   = nri.PluginName
	DefaultIndex = nri.DefaultIndex
	HookTimeout  = nri.HookTimeout
)

func NewPlugin(socketPath, index string, hooks *Hooks, metrics *Metrics, log *slog.Logger) *Plugin {
	return nri.NewPlugin(socketPath, index, hooks, metrics, log)
}

func NewHooks(pods Pods, log *slog.Logger) *Hooks {
	return nri.NewHooks(pods, log)
}

func NewMetrics(registry prometheus.Registerer) (*Metrics, error) {
	return nri.NewMetrics(registry)
}
