// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package clusterevents keeps the events about nodes, networks and other cluster objects out of the namespace default.
// They can name any tenant, and client-go would store them where a tenant's first pods run.
package clusterevents

import (
	"cmp"
	"context"

	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/events"
	"k8s.io/client-go/tools/record"
)

// Namespace is the only other one in which the API server accepts such events.
const Namespace = metav1.NamespaceSystem

// Sink moves the events of events.k8s.io.
type Sink struct{ Next events.EventSink }

func moved(event *eventsv1.Event) *eventsv1.Event {
	if event.Regarding.Namespace == "" {
		event = event.DeepCopy()
		event.Namespace = Namespace
	}
	return event
}

// Create implements [events.EventSink].
func (s Sink) Create(ctx context.Context, event *eventsv1.Event) (*eventsv1.Event, error) {
	return s.Next.Create(ctx, moved(event))
}

// Update implements [events.EventSink].
func (s Sink) Update(ctx context.Context, event *eventsv1.Event) (*eventsv1.Event, error) {
	return s.Next.Update(ctx, moved(event))
}

// Patch implements [events.EventSink].
func (s Sink) Patch(ctx context.Context, event *eventsv1.Event, data []byte) (*eventsv1.Event, error) {
	return s.Next.Patch(ctx, moved(event), data)
}

// CoreSink moves the events of the core API.
type CoreSink struct{ Next record.EventSink }

// movedCore also sets the fields without which the API server insists on the namespace default.
func movedCore(event *corev1.Event) *corev1.Event {
	if event.InvolvedObject.Namespace == "" {
		event = event.DeepCopy()
		event.Namespace = Namespace
		event.Action = cmp.Or(event.Action, event.Reason)
		event.EventTime = metav1.NewMicroTime(event.FirstTimestamp.Time)
	}
	return event
}

// Create implements [record.EventSink].
func (s CoreSink) Create(event *corev1.Event) (*corev1.Event, error) {
	return s.Next.Create(movedCore(event))
}

// Update implements [record.EventSink].
func (s CoreSink) Update(event *corev1.Event) (*corev1.Event, error) {
	return s.Next.Update(movedCore(event))
}

// Patch implements [record.EventSink].
func (s CoreSink) Patch(event *corev1.Event, data []byte) (*corev1.Event, error) {
	return s.Next.Patch(movedCore(event), data)
}
