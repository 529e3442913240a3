// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"

	"github.com/cilium/hive/cell"
)

// restore rebuilds the allocation table from the journal and the claims, once the agent has the node's lock.
func (s *session) restore(ctx context.Context, health cell.Health) error {
	if !wait(ctx, s.agent.lock.held) {
		return nil
	}
	if err := s.journal.Open(); err != nil {
		return err
	}
	renames, err := s.journal.PendingRenames()
	if err != nil {
		return err
	}
	s.mover.LoadPendingRenames(renames)
	if err := s.restoreClaims(ctx); err != nil {
		return err
	}
	close(s.compared)
	health.OK("Restored")
	<-ctx.Done()
	return nil
}

// restoreClaims restores state from the journal and the claims. If the API server is unreachable and the driver ran on
// this node before, it starts from the journal alone, so that pods with devices are served.
func (s *session) restoreClaims(ctx context.Context) error {
	if !s.fromLast {
		last, err := s.journal.LastConfig()
		if err != nil {
			s.log.Warn("Cannot determine whether the driver ran on this node before; without the API server nothing is restored", "error", err)
		}
		if last == nil {
			return s.readClaims(ctx)
		}
		patient, cancel := context.WithTimeout(ctx, apiTimeout)
		defer cancel()
		err = s.readClaims(patient)
		if err == nil || patient.Err() == nil || ctx.Err() != nil {
			return err
		}
	}
	if err := s.Restorer.RestoreFromJournal(); err != nil {
		return err
	}
	s.journalOnly.Set("the API server has not answered since the agent was started: devices are restored from the node's journal alone, claims are " +
		"not prepared, and leftover devices are not released, until the claims could be read")
	defer s.journalOnly.Set("")
	return s.readClaims(ctx)
}

func (s *session) readClaims(ctx context.Context) error {
	pods, err := s.agent.listPods(ctx)
	if err != nil {
		return err
	}
	s.guard.Assume(pods)
	s.agent.Cilium.NotePods(pods)
	return s.Restorer.Restore(ctx, pods)
}
