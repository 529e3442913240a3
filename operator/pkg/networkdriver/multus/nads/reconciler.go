// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nads

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

// firstRetry and lastRetry limit the time after which a NAD that the API server has rejected is tried again.
const firstRetry, lastRetry = 500 * time.Millisecond, time.Minute

// reconciler applies the difference between the plan and the cluster. One pass covers all NADs, as they share networks.
type reconciler struct {
	Settings
	cache, nodeConfigs, api client.Reader
	writer, dryRunner       client.Writer
	reporter                reporter

	recentTemplates, recentNetworks recent
	// pausedUntil is keyed by namespace.
	pausedUntil map[string]time.Time

	// These only save work. The wanted state does not depend on them.
	converted map[client.ObjectKey]*nad
	rejected  map[client.ObjectKey]rejection
	memos     memos
}

// rejection is the API server's answer to the objects of one version of a NAD.
type rejection struct {
	err     error
	version nadVersion
	at      time.Time
	delay   time.Duration
}

// Reconcile implements [reconcile.Reconciler]. The request is empty.
func (r *reconciler) Reconcile(ctx context.Context, _ reconcile.Request) (reconcile.Result, error) {
	r.memos.sweep()
	c, err := r.read(ctx)
	if err != nil {
		return reconcile.Result{}, err
	}
	// No watch reports that the nodes' L2 segments have changed, or that an event is about to expire.
	result := reconcile.Result{RequeueAfter: lastRetry}
	p := r.admit(ctx, c)
	if c.differsFrom(p) {
		err = r.apply(ctx, c, p)
		// Each write causes another pass. Without one, a network may be waiting for its status to count an address.
		result.RequeueAfter = firstRetry
	}
	for namespace := range p.waiting {
		r.pausedUntil[namespace] = cmp.Or(r.pausedUntil[namespace], time.Now().Add(backlogPause))
		result.RequeueAfter = min(result.RequeueAfter, max(time.Until(r.pausedUntil[namespace]), backlogPause))
	}
	if ctx.Err() == nil {
		r.reporter.report(r.Settings, p, time.Now())
	}
	if err != nil && len(p.waiting) == 0 {
		return reconcile.Result{}, err
	} else if err != nil { // The queue's backoff would let one tenant's failure slow another's backlog down.
		log.FromContext(ctx).Error(err, "Failed to convert NetworkAttachmentDefinitions")
	}
	for _, rejected := range r.rejected {
		result.RequeueAfter = min(result.RequeueAfter, rejected.delay)
	}
	return result, nil
}

func (c *cluster) differsFrom(p *plan) bool {
	return len(p.obsolete) > 0 || slices.ContainsFunc(p.outcomes, c.needsTemplate) ||
		slices.ContainsFunc(p.networks, c.lacks) || len(p.unused) > 0
}

func (c *cluster) lacks(n *network) bool { return c.stored[client.ObjectKeyFromObject(n)] != n }

func (c *cluster) needsTemplate(o *outcome) bool {
	return o.refusal == nil && o.template != c.templates[o.key]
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
func (r *reconciler) admit(ctx context.Context, c *cluster) *plan {
	blocked := r.blocked(c)
	passed := map[client.ObjectKey]string{}
	maps.DeleteFunc(r.pausedUntil, func(_ string, end time.Time) bool { return time.Now().After(end) })
	for paused := sets.KeySet(r.pausedUntil); ; {
		p := newPlan(r.Settings, c, blocked, passLimits{paused: paused})
		before := len(blocked)
		for _, o := range p.outcomes {
			if !c.needsTemplate(o) || passed[o.key] == digestOf(o.template) {
				continue
			}
			if err := r.dryRun(ctx, c, o); errors.Is(err, errWaiting) {
				paused.Insert(o.key.Namespace) // The rest of its backlog may be outdated too.
				blocked[o.key] = err
			} else if err != nil {
				paused.Insert(o.key.Namespace)
				delay := min(max(2*r.rejected[o.key].delay, firstRetry), lastRetry)
				blocked[o.key] = err
				r.rejected[o.key] = rejection{err, o.version, time.Now(), delay}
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
	if err := r.confirm(ctx, c, o); err != nil {
		return err
	}
	// Admission precedes the check of the name.
	switch err := r.dryRunner.Create(ctx, o.template.DeepCopy()); {
	case apierrors.IsAlreadyExists(err) && c.templates[o.key] == nil:
		t := &template{}
		err := r.api.Get(ctx, o.key, t)
		if client.IgnoreNotFound(err) != nil {
			return err
		}
		if err != nil || isAttachment(t) {
			return errWaiting // The cache lacks it.
		}
		return errForeignTemplate
	case client.IgnoreAlreadyExists(err) != nil:
		return fmt.Errorf("create its ResourceClaimTemplate: %w", err)
	case o.network == nil || !c.lacks(o.network):
		return nil
	}
	if err := writeNetwork(ctx, r.dryRunner, o.network.DeepCopy()); !isOutdated(err) {
		return err
	}
	return nil
}

// apply orders the writes so that no template names a missing network. It records a failure in the NADs' outcomes.
func (r *reconciler) apply(ctx context.Context, c *cluster, p *plan) error {
	var errs []error
	pauseAfter := func(err error, namespace string) {
		if err != nil {
			// Extending a pause would let the passes of a busy namespace keep this one's NADs from being converted.
			errs = append(errs, err)
			r.pausedUntil[namespace] = cmp.Or(r.pausedUntil[namespace], time.Now().Add(firstRetry))
		}
	}
	failed := map[*network]error{}
	for _, n := range p.networks {
		if c.lacks(n) {
			failed[n] = r.putNetwork(ctx, n)
			errs = append(errs, failed[n])
		}
	}
	stillUsed := map[string]bool{}
	for _, o := range p.outcomes {
		err := failed[o.network]
		if err == nil && c.needsTemplate(o) {
			err = r.replaceTemplate(ctx, c.templates[o.key], o.template)
			pauseAfter(err, o.key.Namespace)
		}
		if err != nil {
			if o.refusal == nil {
				o.refusal = err
			}
			stillUsed[networkOf(c.templates[o.key])] = true
		}
	}
	for _, t := range p.obsolete {
		pauseAfter(r.deleteTemplate(ctx, t), t.Namespace)
	}
	for _, n := range p.unused {
		switch {
		case stillUsed[n.Name]:
		case n.DeletionTimestamp == nil && !c.hasAddresses(n):
			r.recentNetworks[client.ObjectKeyFromObject(n)] = ""
			err := r.writer.Delete(ctx, n, client.Preconditions{ResourceVersion: &n.ResourceVersion})
			errs = append(errs, client.IgnoreNotFound(err))
		case c.lacks(n):
			errs = append(errs, r.putNetwork(ctx, n))
		}
	}
	return errors.Join(errs...)
}

func (r *reconciler) putNetwork(ctx context.Context, n *network) error {
	n = n.DeepCopy()
	err := writeNetwork(ctx, r.writer, n)
	r.recentNetworks.add(n, err)
	return err
}

func writeNetwork(ctx context.Context, writer client.Writer, n *network) (err error) {
	if n.ResourceVersion == "" {
		err = writer.Create(ctx, n)
	} else {
		err = writer.Update(ctx, n)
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
	wanted = wanted.DeepCopy()
	err := r.writer.Create(ctx, wanted)
	r.recentTemplates.add(wanted, err)
	if err != nil {
		return fmt.Errorf("create its ResourceClaimTemplate: %w", err)
	}
	return nil
}

func (r *reconciler) deleteTemplate(ctx context.Context, t *template) error {
	if t == nil {
		return nil
	}
	r.recentTemplates[client.ObjectKeyFromObject(t)] = ""
	return client.IgnoreNotFound(r.writer.Delete(ctx, t, client.Preconditions{ResourceVersion: &t.ResourceVersion}))
}

// isOutdated reports whether a write has failed only because someone else was faster.
func isOutdated(err error) bool {
	return apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) || apierrors.IsNotFound(err)
}
