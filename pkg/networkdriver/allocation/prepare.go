// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package allocation

import (
	"context"
	"errors"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/concurrency/backoff"
	"github.com/cilium/networkdriver/pkg/concurrency/pause"
	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/networkdriver/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/ipam"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/confidential"
	"github.com/cilium/networkdriver/pkg/problem/stage"
)

const (
	// addressPatience is how long kubelet's call waits for an IP address to become free.
	addressPatience = 30 * time.Second
	// firstAddressWait and lastAddressWait bound the pauses between the attempts.
	firstAddressWait, lastAddressWait = time.Second, 4 * time.Second
)

// AwaitDevices waits briefly until no other claim holds the claim's devices. Call it before [Manager.Prepare].
func (m *Manager) AwaitDevices(ctx context.Context, claim *resourceapi.ResourceClaim) {
	m.Admission.AwaitDevices(ctx, claim)
}

// Prepare sets up all devices of this driver that are allocated to the claim. It checks everything before it changes
// anything, and it releases the devices that it has set up if a later step fails. A claim that is already prepared gets
// the same result and is not changed.
//
// Prepare does not wait for an IP address to become free. Call it through [RetryWhileNoAddress].
func (m *Manager) Prepare(ctx context.Context, claim *resourceapi.ResourceClaim) (_ admission.Result, err error) {
	start := time.Now()
	defer func() {
		if errors.Is(err, ipam.ErrUnavailable) {
			err = &noAddressError{error: err, metrics: m.Metrics}
			return
		}
		m.Metrics.done("prepare", start, err)
	}()

	held, err := m.Executor.Lock(ctx, claim.UID)
	if err != nil {
		return admission.Result{}, problem.InClaim(claiminfo.Ref(claim).String(), stage.In("lock", err))
	}
	defer held.Unlock()
	defer crashpoint.Here(crashpoint.Prepared)
	return m.prepareLocked(ctx, claim, held)
}

// AwaitServers waits until the DHCP servers of a prepared claim answer. Call it after [Manager.Prepare].
func (m *Manager) AwaitServers(ctx context.Context, claim *resourceapi.ResourceClaim) error {
	if err := m.Executor.AwaitServers(ctx, claim.UID, m.SandboxesOf); err != nil {
		return problem.InClaim(claiminfo.Ref(claim).String(), err)
	}
	return nil
}

// prepareLocked is the part of Prepare that kubelet's call and reassignment share.
func (m *Manager) prepareLocked(ctx context.Context, claim *resourceapi.ResourceClaim, held *executor.Claim,
) (admission.Result, error) {
	request, err := m.Admission.Admit(ctx, claim, held.Rows())
	if err == nil {
		defer request.Done()
		if request.Plan != nil {
			if m.Status != nil {
				m.Status.Preparing(claim)
			}
			err = held.Prepare(ctx, *request.Plan)
		}
	}
	if err != nil {
		if detail := confidential.Detail(err); detail != "" {
			m.Logger.Info("Cannot prepare a claim", "claim", claiminfo.Ref(claim), "error", err, "detail", detail)
		}
		if admission.IsPermanent(err) {
			err = problem.Permanent(err)
		}
		if m.Restorer != nil && len(held.Rows()) == 0 {
			m.Restorer.reportUnprepared(claim, problem.Report(err).Error())
		}
		return admission.Result{}, problem.InClaim(claiminfo.Ref(claim).String(), err)
	}
	m.clearNeedsReprepare(claim.UID)
	m.Admission.Promises.End(claim.UID)
	return request.Result, nil
}

// clearNeedsReprepare records that kubelet and the agent agree on whether the claim is prepared.
func (m *Manager) clearNeedsReprepare(claim kubetypes.UID) {
	m.mu.Lock()
	delete(m.unpreparedAt, claim)
	m.mu.Unlock()
	m.Executor.ClearNeedsReprepare(claim)
}

// noAddressError is the failure of one attempt to prepare a claim whose IP address is not free. The metrics count it
// only if it is the last attempt.
type noAddressError struct {
	error
	metrics *Metrics
}

func (e *noAddressError) Unwrap() error { return e.error }

// RetryWhileNoAddress repeats a call of [Manager.Prepare] for up to 30 seconds while the claim's network is full or its
// static IP is taken. The pauses are outside of the function prepare, so the claim holds no lock and no slot while it
// waits.
func RetryWhileNoAddress(ctx context.Context, prepare func() (admission.Result, error)) (admission.Result, error) {
	start, delays := time.Now(), backoff.New(firstAddressWait, lastAddressWait)
	for {
		result, err := prepare()
		if !errors.Is(err, ipam.ErrUnavailable) {
			return result, err
		}
		if delay := delays.Next(); time.Since(start)+delay > addressPatience || !pause.For(ctx, delay) {
			if uncounted, ok := errors.AsType[*noAddressError](err); ok {
				uncounted.metrics.done("prepare", start, err)
				err = uncounted.error
			}
			return result, err
		}
	}
}

// Redescribe rewrites the claim's metadata files after the kubelet plugin library has written them, because a sandbox
// may have received the devices in between.
func (m *Manager) Redescribe(ctx context.Context, claim kubetypes.UID) error {
	return m.Executor.Redescribe(ctx, claim)
}
