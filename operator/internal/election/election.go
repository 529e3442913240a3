// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package election gives a cell the manager in which its controllers run.
package election

import (
	"log/slog"

	"github.com/cilium/hive/job"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/operator/internal/runner"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config"
)

// Manager returns shared, which [config.Cell] provides. In an application without that cell, it returns a new manager.
func Manager(
	shared *runner.Manager, c config.Config, log *slog.Logger, jobs job.Group, restConfig *rest.Config,
) *runner.Manager {
	if shared != nil {
		return shared
	}
	return runner.NewManager(c.ManagerSettings(), log, jobs, restConfig)
}
