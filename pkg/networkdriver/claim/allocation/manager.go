// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/workqueue"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/required"
)

// ClaimGetter reads one claim from the API server.
type ClaimGetter interface {
	GetClaim(ctx context.Context, namespace, name string) (*resourceapi.ResourceClaim, error)
}

// StatusHints gives the claim status writer information with which it can avoid API requests.
type StatusHints interface {
	// Preparing is called with a claim whose devices are about to be set up.
	Preparing(claim *resourceapi.ResourceClaim)
	// Unpreparing is called before the devices of a claim are released at kubelet's request.
	Unpreparing(claim kubetypes.UID)
}

// Params are the dependencies of a [Manager].
type Params struct {
	Logger    *slog.Logger
	Executor  *executor.Executor
	Admission *admission.Checker
	// Restorer rechecks quarantined devices.
	Restorer *Restorer
	Claims   ClaimGetter
	// Sandboxes and SandboxesOf list the node's sandboxes by namespace and by pod.
	Sandboxes   admission.Sandboxes
	SandboxesOf executor.SandboxesOf
	// MayUse reports whether the sandbox's pod might list the claim with the given name.
	MayUse  func(s types.Sandbox, claim string) bool
	Status  StatusHints
	Events  types.Events
	Metrics *Metrics
	// PrepareSlots and UnprepareSlots are separate, because a Prepare may be waiting for what an Unprepare releases.
	// Only the simulation sets them.
	PrepareSlots, UnprepareSlots Slots `optional:"true"`
	// Now is the clock for the schedule of steps. Nil means [time.Now].
	Now func() time.Time `optional:"true"`
	// BeforeWork, if not nil, runs whenever a worker takes a key from the queue, and returns the context for that work.
	// The simulation uses it to run the workers in an order that its seed chooses.
	BeforeWork func(context.Context, Key) context.Context `optional:"true"`
}

// Manager prepares and unprepares claims for kubelet, and runs their background steps. Work on different claims runs
// concurrently, and work on one claim runs in sequence.
type Manager struct {
	Params
	running concurrency.Operations
	// retryLimiter gives turns to the Prepares that wait for an address.
	retryLimiter *retryLimiter

	mu sync.Mutex // guards the fields below
	// tracked has the interfaces in pods, and the other keys that have a step scheduled or an observation pending.
	tracked map[Key]tracked
	// unpreparedAt maps a claim UID to when kubelet was told that Unprepare succeeded.
	unpreparedAt map[kubetypes.UID]time.Time
	enabled      [numSteps]bool
	// failedMembers names the bond members that cannot pass traffic. The set is replaced and never changed.
	failedMembers sets.Set[string]
	// queue is nil until [Manager.Run] starts.
	queue workqueue.TypedDelayingInterface[Key]
}

// New returns a Manager. It runs no background step before [Manager.Run] and [Manager.Enable] are called. It panics
// if a dependency is missing.
func New(p Params) *Manager {
	required.Fields(p)
	if p.Now == nil {
		p.Now = time.Now
	}
	p.PrepareSlots = cmp.Or(p.PrepareSlots, NewSlots())
	p.UnprepareSlots = cmp.Or(p.UnprepareSlots, NewSlots())
	return &Manager{
		Params: p, retryLimiter: newRetryLimiter(),
		tracked: map[Key]tracked{}, unpreparedAt: map[kubetypes.UID]time.Time{},
	}
}

// Stuck describes a background step or scan that has been running for longer than limit. It returns "" if there is none.
func (m *Manager) Stuck(limit time.Duration) string { return m.running.OlderThan(limit) }
