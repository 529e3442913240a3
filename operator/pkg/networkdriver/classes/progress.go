// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package classes

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Reasons of the condition ClassReady, besides those in package blueprint.
const (
	reasonCreated = "Created"
	reasonPending = "Pending"
)

// namedObstacles is how many namespaces the condition names.
const namedObstacles = 3

// ledger has the progress of each network with deviceClass.
type ledger struct {
	mu        sync.Mutex // guards byNetwork
	byNetwork map[string]*progress
}

// start replaces a network's progress, so that the results for its previous goal no longer count.
func (l *ledger) start(network string, g goal) *progress {
	p := &progress{goal: g, admitted: sets.New[string](), obstacles: map[string]string{}}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.byNetwork[network] = p
	if g.access == nil {
		delete(l.byNetwork, network)
	}
	return p
}

func (l *ledger) get(network string) *progress {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byNetwork[network]
}

// current returns the progress of this generation of a network, or nil.
func (l *ledger) current(n *network) *progress {
	if p := l.get(n.Name); p != nil && p.goal.uid == n.UID && p.goal.generation == n.Generation {
		return p
	}
	return nil
}

// templatesOf returns the templates that a namespace needs.
func (l *ledger) templatesOf(namespace client.Object) (keys []client.ObjectKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for network, p := range l.byNetwork {
		if p.goal.admits(namespace) {
			keys = append(keys, client.ObjectKey{Namespace: namespace.GetName(), Name: network})
		}
	}
	return keys
}

// progress is how far a network's class and templates are from one goal.
type progress struct {
	goal goal
	// isQueued is false until the class is known and the templates are listed.
	isQueued atomic.Bool

	mu sync.Mutex // guards the fields below
	// class is the condition as far as the class decides it. It is set after pending.
	class metav1.Condition
	// pending has the namespaces whose templates have not been checked yet.
	pending sets.Set[string]
	// admitted has the checked namespaces that may join.
	admitted sets.Set[string]
	// obstacles says, by namespace, why a template is not as it should be.
	obstacles map[string]string
}

func (p *progress) await(namespaces sets.Set[string]) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pending = namespaces.Clone()
	p.isQueued.Store(true)
}

// setClass reports whether the condition may have changed.
func (p *progress) setClass(c metav1.Condition) (changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	changed = p.class != c
	p.class = c
	return changed
}

// setTemplate reports whether the condition may have changed.
func (p *progress) setTemplate(namespace string, isAdmitted bool, err error) (changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := p.obstacles[namespace]
	wasPending := p.pending.Has(namespace)
	hadNone := len(p.admitted) == 0
	p.admitted.Delete(namespace)
	if isAdmitted {
		p.admitted.Insert(namespace)
	}
	delete(p.obstacles, namespace)
	if err != nil {
		p.obstacles[namespace] = problem.Truncate(err.Error(), v2alpha1.MaxReasonLength/2)
	}
	if len(p.pending.Delete(namespace)) > 0 {
		return false
	}
	p.pending = nil // An empty map keeps its memory.
	return wasPending || before != p.obstacles[namespace] || hadNone != (len(p.admitted) == 0)
}

// condition returns the status, reason and message of ClassReady, if they are known yet. p may be nil.
func (p *progress) condition() (c metav1.Condition, known bool) {
	if p == nil {
		return c, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	c = p.class
	if c.Reason != reasonCreated {
		return c, c.Reason != ""
	}
	if len(p.obstacles) > 0 {
		c.Status = metav1.ConditionFalse
		c.Reason = blueprint.ReasonTemplateBlocked
		c.Message = p.describeObstacles()
	} else if len(p.admitted) == 0 {
		c.Reason = blueprint.ReasonNoNamespaces
		c.Message = "No pod can join, because namespaceSelector matches no namespace"
	}
	return c, len(p.pending) == 0
}

func (p *progress) describeObstacles() string {
	var parts []string
	for i, namespace := range slices.Sorted(maps.Keys(p.obstacles)) {
		if i == namedObstacles {
			parts = append(parts, fmt.Sprintf("%d more namespaces have an obstacle", len(p.obstacles)-i))
			break
		}
		parts = append(parts,
			fmt.Sprintf("ResourceClaimTemplate %s/%s: %s", namespace, p.goal.access.Network, p.obstacles[namespace]))
	}
	return strings.Join(parts, ". ")
}

// condition says how pods join a network with this class. vfPools are its pools that publish each VF.
func (s classState) condition(n *network, vfPools []string) metav1.Condition {
	if s.err != nil {
		return metav1.Condition{Status: metav1.ConditionFalse, Reason: blueprint.ReasonClassBlocked,
			Message: fmt.Sprintf("DeviceClass %s: %v", blueprint.ClassName(n.Name), s.err)}
	}
	message := "Pods can use the claim template " + n.Name
	switch {
	case len(n.Spec.Rails) > 1:
		message += ". Do not use a limit, because it can take all its devices from one rail"
		if len(vfPools) > 0 {
			message += ". Set publish: PFs in the pools " + strings.Join(vfPools, ", ") +
				", or a node that lacks a rail can stall the scheduler"
		}
	case s.hasLimit:
		message = fmt.Sprintf("Pods can use the limit %s or the claim template %s", blueprint.ResourceName(n.Name), n.Name)
	default:
		message += ". The class has no limit, which needs the feature gate DRAExtendedResource"
	}
	if s.isUnowned {
		message += ". The class will not follow the network's edits; delete it, and the operator creates its own"
	}
	return metav1.Condition{Status: metav1.ConditionTrue, Reason: reasonCreated, Message: message}
}
