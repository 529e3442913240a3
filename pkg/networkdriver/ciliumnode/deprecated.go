// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package ciliumnode forwards to internal/agent/nodeconfig/ciliumnode.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package ciliumnode

import (
	"log/slog"

	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/internal/agent/nodeconfig/ciliumnode"
)

type Publisher = ciliumnode.Publisher

func NewPublisher(log *slog.Logger, config *rest.Config, name string) (*Publisher, error) {
	return ciliumnode.NewPublisher(log, config, name)
}
