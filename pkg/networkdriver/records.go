// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/ipam"
)

// observeAnnotations passes on what the operator has written on the NodeConfig, which may be nil.
func (a *agent) observeAnnotations(config *v2alpha1.CiliumNetworkDriverNodeConfig) {
	if config != nil {
		a.annotations.Set(config.Annotations)
	}
}

// followRecords triggers the repair of the node's Addresses and claim statuses whenever someone else may have changed
// them.
func (s *session) followRecords(ctx context.Context, _ cell.Health) error {
	keeper, statuses := s.keeper.Keeper, s.writer
	reconnected := s.agent.node.reconnected.Changed()
	annotated, duplicated := (<-chan struct{})(s.compared), (<-chan struct{})(s.compared)
	for {
		select {
		case <-reconnected:
			reconnected = s.agent.node.reconnected.Changed()
			s.log.Info("The connection to the API server is back; comparing its records with the node")
			keeper.Recheck()
			statuses.Recheck()
		case <-annotated:
			var annotations map[string]string
			annotations, annotated = s.agent.annotations.Get()
			keeper.FollowOperator(annotations)
			s.followLimits(annotations)
		case <-duplicated:
			var duplicates ipam.Duplicates
			duplicates, duplicated = keeper.Duplicates()
			statuses.SetDuplicates(duplicates.Describe)
		case <-ctx.Done():
			return nil
		}
	}
}

// followLimits lets the running pods follow the bandwidth limits that the operator announces.
func (s *session) followLimits(annotations map[string]string) {
	if hasChanged := s.limits.FollowOperator(annotations); hasChanged {
		s.Manager.LimitsChanged()
	}
}
