// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package connectivity

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// Reasons of events that show a lack of resources, and not a failure.
const (
	failedScheduling = "FailedScheduling"
	waitsForAddress  = "WaitsForAddress"
)

// failsAfter is how long a pod's warnings must go on before they count as a failure. Many warnings do not return at
// kubelet's next attempt, which can be 90 seconds later.
const failsAfter = 2 * time.Minute

// delay is what the events of a probe pod tell about its start.
type delay struct {
	// cause is the event that best explains why the pod waits, or nil.
	cause *corev1.Event
	// first and last are the times of the warnings of the pod's node, by that node's clock.
	first, last time.Time
}

func (d *delay) add(e *corev1.Event) {
	isWarning := e.Type == corev1.EventTypeWarning
	if isWarning && e.Reason != failedScheduling && !e.FirstTimestamp.IsZero() {
		if d.first.IsZero() {
			d.first = e.FirstTimestamp.Time
		}
		if e.LastTimestamp.After(d.last) {
			d.last = e.LastTimestamp.Time
		}
	}
	switch {
	case d.cause != nil && d.cause.Reason == waitsForAddress: // kubelet's later warning has the same cause
	case e.Reason == "Scheduled" && d.cause != nil && d.cause.Reason == failedScheduling:
		d.cause = nil
	case isWarning || e.Reason == waitsForAddress:
		d.cause = e
	}
}

// delays returns the delay of each pod that has events.
func (s *pods) delays(ctx context.Context) (map[string]delay, error) {
	events, err := s.kube.CoreV1().Events(s.Namespace).List(ctx,
		metav1.ListOptions{FieldSelector: "involvedObject.kind=Pod"})
	if err != nil {
		return nil, fmt.Errorf("list the events of the probe pods: %w", err)
	}
	delays := map[string]delay{}
	for _, e := range events.Items { // an object's events are named, and so listed, in the order of their creation
		d := delays[e.InvolvedObject.Name]
		d.add(&e)
		delays[e.InvolvedObject.Name] = d
	}
	return delays, nil
}

// isStuck reports whether a longer wait for the port's pod is unlikely to help.
func (p *port) isStuck(d delay) bool {
	return d.cause != nil && (p.lacksResources(d.cause) || d.last.Sub(d.first) >= failsAfter)
}

// lacksResources is false for a wait for a DHCP server, whose answer depends on the wiring.
func (p *port) lacksResources(e *corev1.Event) bool {
	return e.Reason == failedScheduling || (e.Reason == waitsForAddress && p.segment.DHCP == nil)
}

// giveUp records why the port's pod did not start. The event may be nil.
func (p *port) giveUp(e *corev1.Event) {
	switch {
	case e == nil:
		p.err = errors.New("the probe pod did not start in time; check the node, or raise --timeout")
	case p.lacksResources(e):
		p.skip(advice.Name(e.Message))
	default:
		p.err = fmt.Errorf("the probe pod did not start: %s", advice.Name(e.Message))
	}
}
