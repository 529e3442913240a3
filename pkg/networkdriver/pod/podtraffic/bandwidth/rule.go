// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package bandwidth

import (
	"context"
	"fmt"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

const annotation = v2alpha1.AnnotationBandwidthLimits

// valueOf returns the interface's limit as the annotation would list it.
func valueOf(i podinterface.Interface) string {
	limit := i.Config().Bandwidth()
	return v2alpha1.FormatRates(limit.Egress, limit.Ingress)
}

// Traits implements [podtraffic.Rule].
func (*Limiter) Traits() podtraffic.Traits { return podtraffic.Traits{Name: "bandwidth limit"} }

// Applies implements [podtraffic.Rule].
func (*Limiter) Applies(t podtraffic.Target) bool {
	if !canLimit(t.Interface) {
		return false
	}
	if t.At == podtraffic.Entered {
		// A link that returns to its pod may find the policer of a limit that was removed meanwhile.
		return valueOf(t.Interface) != "" || t.Link().Again
	}
	return t.At == podtraffic.Changed
}

func canLimit(i podinterface.Interface) bool {
	return i.Link() != nil && i.Config().Joined != nil && obstacle(i.Stored()) == nil
}

// Outdated implements [podtraffic.Rule].
func (l *Limiter) Outdated(t podtraffic.Target) bool {
	return l.hasDrifted(t.Interface) || l.Networks.Differs(t.Interface, annotation, valueOf(t.Interface))
}

// Fetch implements [podtraffic.Rule].
func (l *Limiter) Fetch(ctx context.Context, t podtraffic.Target) (podtraffic.Update, error) {
	spec, err := l.Networks.ReadIfDiffers(ctx, t.Interface, annotation, valueOf(t.Interface))
	if spec == nil {
		return podtraffic.Update{}, err
	}
	var limit types.Bandwidth
	limit.Egress, limit.Ingress = spec.Bandwidth.Rates()
	return podtraffic.Update{Follow: func(n *types.Network) { n.Bandwidth = limit }}, l.probe(limit)
}

// Apply implements [podtraffic.Rule]. It gives the interface the limit of its rows, or removes a former one.
func (l *Limiter) Apply(t podtraffic.Target) (podinterface.Interface, error) {
	limit := t.Config().Bandwidth()
	if t.At == podtraffic.Changed && l.Queues.Has(t.Interface, limit) {
		l.forgetDrift(t.Interface)
		return t.Interface, nil
	}
	if t.At == podtraffic.Changed && limit.Egress != 0 && l.Queues.HasOwnQdisc(t.Interface) {
		return t.Interface, problem.Errorf("the pod has given interface %s a root qdisc of its own", t.Name()).
			Fix("delete that qdisc, or remove the network's spec.bandwidth.egress")
	}
	if err := l.Queues.Set(t.Interface, limit); err != nil {
		err = fmt.Errorf("set the bandwidth limit of interface %s: %w", t.Name(), err)
		return t.Interface, problem.InStage("move", err)
	}
	if l.hasDrifted(t.Interface) {
		l.Logger.Warn("The bandwidth limit of an interface had been changed in its pod or set by another release, "+
			"and was restored",
			"interface", t.Name(), "pod", t.Stored().Pod())
	}
	l.forgetDrift(t.Interface)
	return t.Interface, nil
}
