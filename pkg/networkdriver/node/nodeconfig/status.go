// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodeconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/cilium/hive/cell"
	"golang.org/x/time/rate"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/networks/addresscheck"
	"github.com/cilium/networkdriver/pkg/logging"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// writeInterval and writeBurst limit the write rate. The burst covers a node's startup. After that, changes are
	// batched into one write per interval.
	writeInterval = 5 * time.Second
	writeBurst    = 10

	// usageDelay is how long a write is delayed if only the numbers of allocated and free devices have changed. The
	// pods that start and stop within that time share one write.
	usageDelay = addresscheck.ReportDelay

	// shutdownTimeout bounds how long the agent waits for the API server when it exits.
	shutdownTimeout = 2 * time.Second

	// ReasonAgentStopped is the reason of the Ready condition after the agent has exited.
	ReasonAgentStopped = "AgentStopped"

	// The CRD's limits for a status.
	maxMessageLength = 32768
	maxPools         = 1024
)

// writeBackoff is the delay after a write that failed.
var writeBackoff = wait.Backoff{Duration: time.Second, Factor: 2, Jitter: 0.5, Steps: 10, Cap: time.Minute}

// statusClient is what StatusWriter needs of Client.
type statusClient interface {
	writeStatus(ctx context.Context, name string, uid types.UID, status *v2alpha1.CiliumNetworkDriverNodeConfigStatus) error
}

// StatusWriter writes the status of a node's config.
type StatusWriter struct {
	log       *slog.Logger
	client    statusClient
	node      string
	wake      chan struct{} // has a token when there may be a pending update
	listeners []ConditionListener
	// foreignCRD may be nil.
	foreignCRD func(error)

	mu      sync.Mutex // guards the fields below
	pending *update
	latest  *update // the most recent update, even if it is already written
	written written
}

// ConditionListener is called after a condition with a new status or reason has been written.
type ConditionListener = func(config *v2alpha1.CiliumNetworkDriverNodeConfig, condition metav1.Condition)

// update is a status to be written.
type update struct {
	config *v2alpha1.CiliumNetworkDriverNodeConfig
	status v2alpha1.CiliumNetworkDriverNodeConfigStatus
}

// written is the last known status on the API server.
type written struct {
	uid    types.UID
	status v2alpha1.CiliumNetworkDriverNodeConfigStatus
}

// NewStatusWriter returns a writer that buffers updates until Run is called.
func NewStatusWriter(log *slog.Logger, client *Client, node string, listeners ...ConditionListener) *StatusWriter {
	return newStatusWriter(log, client, node, listeners...)
}

func newStatusWriter(log *slog.Logger, client statusClient, node string, listeners ...ConditionListener) *StatusWriter {
	return &StatusWriter{
		log:       log.With("nodeConfig", node),
		client:    client,
		node:      node,
		wake:      make(chan struct{}, 1),
		listeners: listeners,
	}
}

// OnForeignCRD sets a function that is called when a write fails because the CRD is another driver's. Call it before
// Run.
func (w *StatusWriter) OnForeignCRD(report func(error)) { w.foreignCRD = report }

// Condition builds a status condition. StatusWriter fills in its generation and transition time.
func Condition(conditionType string, holds bool, reason, message string) metav1.Condition {
	condition := metav1.Condition{Type: conditionType, Status: metav1.ConditionFalse, Reason: reason, Message: message}
	if holds {
		condition.Status = metav1.ConditionTrue
	}
	return condition
}

// Update queues a status for config, which is the object from an [Event] that the status describes. It does not block.
// If several updates arrive in quick succession, only the last is written, and an update that changes nothing is
// skipped.
//
// The writer sorts the lists, truncates them to the API's limits, and sets the conditions' times.
func (w *StatusWriter) Update(config *v2alpha1.CiliumNetworkDriverNodeConfig, status v2alpha1.CiliumNetworkDriverNodeConfigStatus) {
	w.mu.Lock()
	w.pending = &update{config: config, status: *status.DeepCopy()}
	w.latest = w.pending
	w.mu.Unlock()
	w.wakeUp()
}

// Observe tells the writer the object's current state on the API server. The writer overwrites a status that someone
// else wrote, as the operator does when the agent seemed to be gone.
func (w *StatusWriter) Observe(config *v2alpha1.CiliumNetworkDriverNodeConfig) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if config == nil || w.written.uid != config.UID || equality.Semantic.DeepEqual(w.written.status, config.Status) {
		return
	}
	w.written.status = *config.Status.DeepCopy()
	if w.pending == nil {
		w.pending = w.latest
	}
	w.wakeUp()
}

// writeStopped sets Ready to false because the agent is exiting. The rest of the status stays as it was.
func (w *StatusWriter) writeStopped() {
	w.mu.Lock()
	last := w.latest
	w.mu.Unlock()
	if last == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	status := *last.status.DeepCopy()
	meta.RemoveStatusCondition(&status.Conditions, v2alpha1.ConditionReady)
	status.Conditions = append(status.Conditions, Condition(v2alpha1.ConditionReady, false, ReasonAgentStopped,
		"the agent has stopped: pods keep their devices, but no claim is prepared until the agent runs again"))
	// The listeners are not called, because they may have stopped already.
	if _, err := w.write(ctx, &update{config: last.config, status: status}); err != nil {
		w.log.Info("Cannot record in the NodeConfig status that the agent has stopped", "error", err)
	}
}

// Run writes updates until ctx is done, and then records that the agent has stopped. It is a Hive job.
func (w *StatusWriter) Run(ctx context.Context, health cell.Health) error {
	defer w.writeStopped()
	limiter := rate.NewLimiter(rate.Every(writeInterval), writeBurst)
	backoff := writeBackoff
	var failing logging.Problems[metav1.StatusReason]
	var usageDue <-chan time.Time // nil unless a change of the usage is waiting
	for {
		due := false
		select {
		case <-ctx.Done():
			return nil
		case <-w.wake:
		case <-usageDue:
			due = true
		}
		changes, onlyUsage := w.pendingChanges()
		if onlyUsage && !due {
			if usageDue == nil {
				usageDue = time.After(usageDelay)
			}
			continue
		}
		usageDue = nil
		if !changes {
			continue
		}
		if err := limiter.Wait(ctx); err != nil {
			return nil
		}
		update := w.take()
		changed, err := w.write(ctx, update)
		w.notify(update.config, changed)
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			backoff = writeBackoff
			health.OK("Status is up to date")
			failing.Solved()
		default:
			level := failing.Level(apierrors.ReasonForError(err), slog.LevelWarn)
			w.log.Log(ctx, level, "Cannot write the NodeConfig status, retrying", "error", err)
			health.Degraded("Cannot write the status", err)
			if errors.Is(err, errForeignCRD) && w.foreignCRD != nil {
				w.foreignCRD(errForeignCRD)
			}
			w.requeue(update)
			if !concurrency.Sleep(ctx, backoff.Step()) {
				return nil
			}
		}
	}
}

// pendingChanges reports whether the pending update differs from the written status, and whether it differs only in the
// numbers of allocated and free devices. It drops an update that changes nothing.
func (w *StatusWriter) pendingChanges() (changes, onlyUsage bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.pending == nil {
		return false, false
	}
	known := w.known(w.pending.config)
	wanted := normalize(w.pending.status, known, metav1.Now())
	if equality.Semantic.DeepEqual(wanted, known) {
		w.pending = nil
		return false, false
	}
	return true, equality.Semantic.DeepEqual(withoutUsage(&wanted), withoutUsage(&known))
}

// withoutUsage returns a copy of the status without the fields that each pod's start and termination change.
func withoutUsage(status *v2alpha1.CiliumNetworkDriverNodeConfigStatus) *v2alpha1.CiliumNetworkDriverNodeConfigStatus {
	status = status.DeepCopy()
	status.AllocatedDevices = 0
	status.PoolUse = ""
	status.AddressDigest = ""
	if status.Routing != nil {
		status.Routing.PodSubnets = nil
	}
	for i := range status.Pools {
		status.Pools[i].Allocated, status.Pools[i].Free = 0, 0
	}
	return status
}

func (w *StatusWriter) take() *update {
	w.mu.Lock()
	defer w.mu.Unlock()
	update := w.pending
	w.pending = nil
	return update
}

// requeue makes an update pending again, unless a newer one is pending.
func (w *StatusWriter) requeue(update *update) {
	w.mu.Lock()
	if w.pending == nil {
		w.pending = update
	}
	w.mu.Unlock()
	w.wakeUp()
}

// known returns the status that the API server has for the object: the last one written, or else the one that the
// object had when it was read. A restarted agent therefore finds nothing to write. The caller must hold w.mu.
func (w *StatusWriter) known(config *v2alpha1.CiliumNetworkDriverNodeConfig) v2alpha1.CiliumNetworkDriverNodeConfigStatus {
	if w.written.uid == config.UID {
		return w.written.status
	}
	return config.Status
}

// write writes the update, and returns the conditions whose status or reason changed.
func (w *StatusWriter) write(ctx context.Context, update *update) (changed []metav1.Condition, err error) {
	w.mu.Lock()
	known := w.known(update.config)
	w.mu.Unlock()
	status := normalize(update.status, known, metav1.Now())
	if equality.Semantic.DeepEqual(status, known) {
		return nil, nil
	}
	uid := update.config.UID
	err = w.client.writeStatus(ctx, w.node, uid, &status)
	if apierrors.IsNotFound(err) || errors.Is(err, errReplaced) {
		// If the object is recreated, the agent sends a new update.
		w.log.Info("The node config is gone, its status is not written", "uid", uid)
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("write the status of %s %s: %w", v2alpha1.NodeConfigKind, w.node, err)
	}
	w.mu.Lock()
	w.written = written{uid: uid, status: status}
	w.mu.Unlock()
	for _, condition := range status.Conditions {
		before := meta.FindStatusCondition(known.Conditions, condition.Type)
		if before == nil || before.Status != condition.Status || before.Reason != condition.Reason {
			changed = append(changed, condition)
		}
	}
	return changed, nil
}

func (w *StatusWriter) notify(config *v2alpha1.CiliumNetworkDriverNodeConfig, changed []metav1.Condition) {
	for _, condition := range changed {
		for _, listener := range w.listeners {
			listener(config, condition)
		}
	}
}

func (w *StatusWriter) wakeUp() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// normalize returns the status as it is written: sorted, within the API's limits, and with a generation and time in
// each condition. A condition keeps the time that it has in the parameter known, unless its status changes.
func normalize(status, known v2alpha1.CiliumNetworkDriverNodeConfigStatus, now metav1.Time) v2alpha1.CiliumNetworkDriverNodeConfigStatus {
	status = *status.DeepCopy()
	slices.SortFunc(status.Conditions, func(a, b metav1.Condition) int { return cmp.Compare(a.Type, b.Type) })
	for i := range status.Conditions {
		condition := &status.Conditions[i]
		condition.Message = problem.Truncate(condition.Message, maxMessageLength)
		condition.ObservedGeneration = status.ObservedGeneration
		condition.LastTransitionTime = now
		before := meta.FindStatusCondition(known.Conditions, condition.Type)
		if before != nil && before.Status == condition.Status {
			condition.LastTransitionTime = before.LastTransitionTime
		}
	}
	for i := range status.Problems {
		status.Problems[i].Message = problem.Truncate(status.Problems[i].Message, v2alpha1.MaxReasonLength)
	}
	slices.SortFunc(status.Managers, func(a, b v2alpha1.DeviceManagerStatus) int { return cmp.Compare(a.Manager, b.Manager) })
	slices.SortFunc(status.Pools, func(a, b v2alpha1.DevicePoolStatus) int { return cmp.Compare(a.Name, b.Name) })
	status.Pools = status.Pools[:min(len(status.Pools), maxPools)]
	for i := range status.Pools {
		pool := &status.Pools[i]
		pool.Message = problem.Truncate(pool.Message, v2alpha1.MaxReasonLength)
		slices.Sort(pool.PFs)
		pool.PFs = pool.PFs[:min(len(pool.PFs), v2alpha1.MaxPoolPFs)]
	}
	for i := range status.Wishes {
		wish := &status.Wishes[i]
		wish.Skipped = problem.Truncate(wish.Skipped, v2alpha1.MaxReasonLength)
		wish.Warning = problem.Truncate(wish.Warning, v2alpha1.MaxReasonLength)
		wish.PFs = wish.PFs[:min(len(wish.PFs), v2alpha1.MaxPoolPFs)]
	}
	status.PFs = status.PFs[:min(len(status.PFs), v2alpha1.MaxPFs)]
	for i := range status.PFs {
		status.PFs[i].Message = problem.Truncate(status.PFs[i].Message, v2alpha1.MaxReasonLength)
	}
	slices.SortFunc(status.SkippedDevices, func(a, b v2alpha1.SkippedDevice) int {
		return cmp.Or(cmp.Compare(a.Manager, b.Manager), cmp.Compare(a.Device, b.Device))
	})
	status.SkippedDevices = status.SkippedDevices[:min(len(status.SkippedDevices), v2alpha1.MaxSkippedDevices)]
	for i := range status.SkippedDevices {
		device := &status.SkippedDevices[i]
		device.Reason = problem.Truncate(device.Reason, v2alpha1.MaxReasonLength)
	}
	return status
}
