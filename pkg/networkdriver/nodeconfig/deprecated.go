// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package nodeconfig forwards to internal/agent/nodeconfig.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package nodeconfig

import (
	"log/slog"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/internal/agent/nodeconfig"
)

type (
	Client       = nodeconfig.Client
	StatusWriter = nodeconfig.StatusWriter
	Event        = nodeconfig.Event
	Watcher      = nodeconfig.Watcher
)

const ReasonAgentStopped = nodeconfig.ReasonAgentStopped

func NewClient(config *rest.Config) (*Client, error) {
	return nodeconfig.NewClient(config)
}

func NewStatusWriter(log *slog.Logger, client *Client, node string) *StatusWriter {
	return nodeconfig.NewStatusWriter(log, client, node)
}

func Condition(conditionType string, holds bool, reason, message string) metav1.Condition {
	return nodeconfig.Condition(conditionType, holds, reason, message)
}

func NewWatcher(log *slog.Logger, c *Client, node string) *Watcher {
	return nodeconfig.NewWatcher(log, c, node)
}
