// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"time"

	"github.com/cilium/hive/cell"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
)

// APITimeout is how long a starting agent waits for the API server to return the node's configuration and claims. After
// that, the agent starts from the node's journal.
const APITimeout = 5 * time.Second

// Startup restores the prepared devices when the agent starts. Set all exported fields but JournalOnly before Run.
type Startup struct {
	Restorer *Restorer
	Journal  *journal.Journal
	Mover    *links.Mover
	// Pods lists the node's pods. It retries until the context ends.
	Pods func(context.Context) ([]*corev1.Pod, error)
	// FromSavedConfig is true if the agent started from the saved node config, because the API server did not
	// answer.
	FromSavedConfig bool
	// Phases learns of the phases Restored and Compared.
	Phases *phase.Tracker
	// JournalOnly is a status message that is set while the state comes from the journal alone.
	JournalOnly concurrency.Watchable[string]
}

// Run rebuilds the allocation table from the journal and the claims. The agent must have the node's lock.
func (s *Startup) Run(ctx context.Context, health cell.Health) error {
	if err := s.Journal.Open(); err != nil {
		return err
	}
	renames, err := s.Journal.PendingRenames()
	if err != nil {
		return err
	}
	s.Mover.LoadPendingRenames(renames)
	if err := s.restoreClaims(ctx); err != nil {
		return err
	}
	s.Phases.Complete(phase.Restored, phase.Compared)
	health.OK("Restored")
	<-ctx.Done()
	return nil
}

// restoreClaims restores state from the journal and the claims. If the API server is unreachable and the driver ran on
// this node before, it starts from the journal alone, so that pods with devices are served.
func (s *Startup) restoreClaims(ctx context.Context) error {
	if !s.FromSavedConfig {
		last, err := s.Journal.LastConfig()
		if err != nil {
			s.Restorer.Logger.Warn("Cannot determine whether the driver ran on this node before; without the API server nothing is restored", "error", err)
		}
		if last == nil {
			return s.readClaims(ctx)
		}
		limited, cancel := context.WithTimeout(ctx, APITimeout)
		defer cancel()
		err = s.readClaims(limited)
		if err == nil || limited.Err() == nil || ctx.Err() != nil {
			return err
		}
	}
	if err := s.Restorer.RestoreFromJournal(); err != nil {
		return err
	}
	s.JournalOnly.Set("the API server has not answered since the agent was started: devices are restored from the node's journal alone, claims are " +
		"not prepared, and leftover devices are not released, until the claims could be read")
	defer s.JournalOnly.Set("")
	s.Phases.Complete(phase.Restored)
	return s.readClaims(ctx)
}

func (s *Startup) readClaims(ctx context.Context) error {
	pods, err := s.Pods(ctx)
	if err != nil {
		return err
	}
	return s.Restorer.Restore(ctx, pods)
}

// ReturningClaims is the [ClaimGetter] of a [Restorer]. It notes each claim in the reservations, so that the claim's
// devices keep their names until kubelet prepares the claim.
type ReturningClaims struct {
	Claims               ClaimGetter
	Networks             ipam.Reader
	Reservations         *pools.Reservations
	Pools                *pools.Applied
	DriverName, NodeName string
}

// GetClaim implements [ClaimGetter].
func (c ReturningClaims) GetClaim(ctx context.Context, namespace, name string) (*resourceapi.ResourceClaim, error) {
	claim, err := c.Claims.GetClaim(ctx, namespace, name)
	if err != nil {
		return nil, err
	}
	return claim, c.Note(ctx, claim)
}

// Note notes a claim that the agent reads by itself, with the wishes of its networks. It fails if the API
// server gives no answer about a network, whose pods would otherwise lose the node's choice of a NIC.
func (c ReturningClaims) Note(ctx context.Context, claim *resourceapi.ResourceClaim) error {
	w := admission.WaitingOf(claim, c.DriverName, c.NodeName)
	for _, a := range w.Allocations {
		_, isKnown := c.Reservations.WishOf(a.Network)
		if isKnown || a.Network == "" || len(c.Pools.Merged.Load().Outcomes) == 0 {
			continue
		}
		if found, err := c.Networks.ListNetwork(ctx, a.Network); client.IsUnanswered(err) {
			return err
		} else if len(found) == 1 {
			c.Reservations.NoteWish(a.Network, found[0].Spec.Wish())
		}
	}
	w.IsReturning = true
	c.Reservations.Await(claim.UID, w)
	return nil
}
