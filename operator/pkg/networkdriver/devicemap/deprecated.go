// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package devicemap

import (
	"context"
	"log/slog"

	"github.com/cilium/networkdriver/pkg/clusterdevices"
)

// Teller diagnoses a pod's devices.
//
// Deprecated: Use [Diagnoser].
type Teller interface {
	Story(ctx context.Context, namespace, pod, driver string) (*clusterdevices.Diagnosis, error)
}

// New is like [NewMap], for a [Teller].
//
// Deprecated: Use [NewMap].
func New(log *slog.Logger, sources Sources, teller Teller, groupLabel string) *Map {
	return NewMap(log, sources, tellerAdapter{teller}, groupLabel)
}

type tellerAdapter struct{ Teller }

func (a tellerAdapter) Diagnose(ctx context.Context, namespace, pod, driver string) (*clusterdevices.Diagnosis, error) {
	return a.Story(ctx, namespace, pod, driver)
}
