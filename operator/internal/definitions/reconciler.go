// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

const (
	// One pass writes at most changesPerNamespace templates for a namespace, and deletes at most deletionsPerPass
	// objects of a kind, so that one tenant's backlog does not delay the others.
	changesPerNamespace, deletionsPerPass = 16, 32
	// firstRetry and lastRetry limit the time after which a NAD that the API server has rejected is tried again.
	firstRetry, lastRetry = 500 * time.Millisecond, time.Minute
)

var errPostponed = errors.New("its namespace has had its share of this pass")

// reconciler applies the difference between the plan and the cluster. One pass covers all NADs, as they share networks.
type reconciler struct {
	Settings
	// cache shows whether there is work. Changes are based on api, because the cache may lack the previous change.
	cache, nodeConfigs, api client.Reader
	writer, dryRunner       client.Writer
	reporter                reporter
	crds                    CRDs

	// converted and rejected only save work. The wanted state does not depend on them.
	converted map[client.ObjectKey]*nad
	rejected  map[client.ObjectKey]rejection
}

// rejection is the API server's answer to the objects of one version of a NAD.
type rejection struct {
	err     error
	version string
	at      time.Time
	delay   time.Duration
}

// Reconcile implements [reconcile.Reconciler]. The request is empty.
func (r *reconciler) Reconcile(ctx context.Context, _ reconcile.Request) (reconcile.Result, error) {
	c, err := r.read(ctx, r.cache)
	if err != nil {
		return reconcile.Result{}, err
	}
	// No watch reports that the nodes' L2 segments have changed, or that an event is about to expire.
	result, p := reconcile.Result{RequeueAfter: lastRetry}, newPlan(r.Settings, c, r.blocked(c))
	if c.differsFrom(p) {
		if c, err = r.read(ctx, r.api); err != nil {
			return reconcile.Result{}, err
		}
		if p = r.admit(ctx, c, changesPerNamespace); p.postpones() && !slices.ContainsFunc(p.outcomes, c.needsTemplate) {
			p = r.admit(ctx, c, math.MaxInt) // These NADs can only change together.
		}
		err = r.apply(ctx, c, p)
		// Each write causes another pass. Without one, a network may be waiting for its status to count an address.
		result.RequeueAfter = firstRetry
	}
	if ctx.Err() == nil {
		r.reporter.report(r.Settings, p, time.Now())
	}
	if err != nil {
		return reconcile.Result{}, err
	}
	for _, rejected := range r.rejected {
		result.RequeueAfter = min(result.RequeueAfter, rejected.delay)
	}
	return result, nil
}

func (c *cluster) differsFrom(p *plan) bool {
	return len(p.obsolete) > 0 || slices.ContainsFunc(p.outcomes, c.needsTemplate) ||
		slices.ContainsFunc(p.networks, c.lacks) || slices.ContainsFunc(p.unused, c.needsCleanup)
}

func (c *cluster) lacks(n *network) bool { return !slices.Contains(c.networks, n) }

func (c *cluster) needsTemplate(o *outcome) bool {
	return o.refusal == nil && o.template != c.templates[o.key]
}

func (c *cluster) needsCleanup(unused *network) bool {
	return c.lacks(unused) || !countsAddresses(unused)
}

func (p *plan) postpones() bool {
	return slices.ContainsFunc(p.outcomes, func(o *outcome) bool { return errors.Is(o.refusal, errPostponed) })
}

// blocked returns the rejections that are not to be tried again yet, and forgets the outdated ones.
func (r *reconciler) blocked(c *cluster) map[client.ObjectKey]error {
	blocked := map[client.ObjectKey]error{}
	maps.DeleteFunc(r.rejected, func(_ client.ObjectKey, old rejection) bool { return time.Since(old.at) > 3*lastRetry })
	for _, nad := range c.nads {
		if last := r.rejected[nad.key]; last.version == nad.version && time.Since(last.at) < last.delay {
			blocked[nad.key] = last.err
		}
	}
	return blocked
}

// admit returns a plan that has passed a dry run. A template's spec is immutable, so the working one has to be deleted
// before its successor is created, and must not be if admission would reject the successor.
func (r *reconciler) admit(ctx context.Context, c *cluster, limit int) *plan {
	blocked, passed, changes := r.blocked(c), map[client.ObjectKey]string{}, map[string]int{}
	for {
		p, before := newPlan(r.Settings, c, blocked), len(blocked)
		for _, o := range p.outcomes {
			if !c.needsTemplate(o) || passed[o.key] == digestOf(o.template) {
				continue
			}
			if passed[o.key] == "" {
				changes[o.key.Namespace]++
			}
			if passed[o.key] == "" && changes[o.key.Namespace] > limit {
				blocked[o.key] = errPostponed
			} else if err := r.dryRun(ctx, c, o); err != nil {
				delay := min(max(2*r.rejected[o.key].delay, firstRetry), lastRetry)
				blocked[o.key], r.rejected[o.key] = err, rejection{err, o.version, time.Now(), delay}
			} else {
				passed[o.key] = digestOf(o.template)
				delete(r.rejected, o.key)
			}
		}
		if len(blocked) == before {
			return p
		}
	}
}

func (r *reconciler) dryRun(ctx context.Context, c *cluster, o *outcome) error {
	// Admission precedes the check of the name.
	switch err := r.dryRunner.Create(ctx, o.template.DeepCopy()); {
	case apierrors.IsAlreadyExists(err) && c.templates[o.key] == nil:
		return errForeignTemplate
	case client.IgnoreAlreadyExists(err) != nil:
		return fmt.Errorf("create its ResourceClaimTemplate: %w", err)
	case o.network == nil || !c.lacks(o.network):
		return nil
	}
	if err := writeNetwork(ctx, r.dryRunner, o.network); !isOutdated(err) {
		return err
	}
	return nil
}

// apply orders the writes so that no template names a missing network. It records a failure in the NADs' outcomes.
func (r *reconciler) apply(ctx context.Context, c *cluster, p *plan) error {
	var errs []error
	failed := map[*network]error{}
	for _, n := range p.networks {
		if c.lacks(n) {
			failed[n] = writeNetwork(ctx, r.writer, n)
			errs = append(errs, failed[n])
		}
	}
	stillUsed := map[string]bool{}
	for _, o := range p.outcomes {
		err := failed[o.network]
		if err == nil && c.needsTemplate(o) {
			err = r.replaceTemplate(ctx, c.templates[o.key], o.template)
			errs = append(errs, err)
		}
		if err != nil {
			o.refusal, stillUsed[networkOf(c.templates[o.key])] = cmp.Or(o.refusal, err), true
		}
	}
	for _, t := range p.obsolete[:min(len(p.obsolete), deletionsPerPass)] {
		errs = append(errs, r.deleteTemplate(ctx, t))
	}
	unused := slices.DeleteFunc(p.unused, func(n *network) bool { return stillUsed[n.Name] || !c.needsCleanup(n) })
	for _, n := range unused[:min(len(unused), deletionsPerPass)] {
		switch {
		case !c.hasAddresses(n):
			err := r.writer.Delete(ctx, n, client.Preconditions{ResourceVersion: &n.ResourceVersion})
			errs = append(errs, client.IgnoreNotFound(err))
		case c.lacks(n):
			errs = append(errs, writeNetwork(ctx, r.writer, n))
		}
	}
	return errors.Join(errs...)
}

func writeNetwork(ctx context.Context, writer client.Writer, n *network) (err error) {
	if n.ResourceVersion == "" {
		err = writer.Create(ctx, n.DeepCopy())
	} else {
		err = writer.Update(ctx, n.DeepCopy())
	}
	if err != nil {
		return fmt.Errorf("write its network: %w", err)
	}
	return nil
}

func (r *reconciler) replaceTemplate(ctx context.Context, present, wanted *template) error {
	if err := r.deleteTemplate(ctx, present); err != nil {
		return fmt.Errorf("delete its previous ResourceClaimTemplate: %w", err)
	}
	if err := r.writer.Create(ctx, wanted.DeepCopy()); err != nil {
		return fmt.Errorf("create its ResourceClaimTemplate: %w", err)
	}
	return nil
}

func (r *reconciler) deleteTemplate(ctx context.Context, t *template) error {
	if t == nil {
		return nil
	}
	return client.IgnoreNotFound(r.writer.Delete(ctx, t, client.Preconditions{UID: &t.UID}))
}

// isOutdated reports whether a write has failed only because someone else was faster.
func isOutdated(err error) bool {
	return apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) || apierrors.IsNotFound(err)
}
