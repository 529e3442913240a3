// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"context"
	"log/slog"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/plan"
)

const (
	reasonNetworksIgnored = "NetworksIgnored"

	// registrationTime is how long after the operator's start the installer may still be creating the webhook's
	// configuration. remindInterval is shorter than the hour for which Kubernetes keeps an event.
	registrationTime, remindInterval = 2 * time.Minute, 50 * time.Minute
	podsPerPage                      = 500
)

// missedPods reports the annotated pods that were created while no webhook existed, as between two installations. They
// run without their networks. It lists the pods, because a watch of all pods would cost memory permanently.
type missedPods struct {
	log              *slog.Logger
	api              client.Reader
	events           events.EventRecorder
	multusNamespaces []string
}

func addMissedPods(mgr manager.Manager, log *slog.Logger, multusNamespaces []string) error {
	m := missedPods{log, mgr.GetAPIReader(), mgr.GetEventRecorder("cilium-operator"), multusNamespaces}
	return mgr.Add(manager.RunnableFunc(panics.Guard(m.run)))
}

// run searches twice, and then for as long as such pods exist.
func (m missedPods) run(ctx context.Context) error {
	for first := true; ; first = false {
		found, err := m.report(ctx)
		delay := remindInterval
		switch {
		case err != nil && ctx.Err() == nil:
			m.log.Warn("Cannot search for annotated pods that the webhook has not seen", "error", err)
			delay = registrationTime
		case first:
			delay = registrationTime
		case !found:
			return nil
		}
		if !concurrency.Sleep(ctx, delay) {
			return nil
		}
	}
}

func (m missedPods) report(ctx context.Context) (found bool, _ error) {
	var missed []corev1.Pod
	next := ""
	for more := true; more; more = next != "" {
		pods := &corev1.PodList{}
		if err := m.api.List(ctx, pods, client.Limit(podsPerPage), client.Continue(next)); err != nil {
			return false, err
		}
		next = pods.Continue
		missed = append(missed, slices.DeleteFunc(pods.Items, isServed)...)
	}
	// While Multus runs, it serves these pods. It writes their status only once they have a sandbox.
	if len(missed) > 0 && refuseBesideMultus(ctx, m.api, m.multusNamespaces) == nil {
		for i := range missed {
			m.events.Eventf(&missed[i], nil, corev1.EventTypeWarning, reasonNetworksIgnored, "Check",
				"The pod lacks the networks of its annotation %s, because it was created while the network driver's "+
					"webhook was not installed; recreate the pod", multus.NetworksAnnotation)
		}
	}
	return len(missed) > 0, nil
}

// isServed reports whether a pod has its networks from the webhook or from Multus, or needs none. A static pod
// cannot have any, and recreating it would not help.
func isServed(pod corev1.Pod) bool {
	selections, err := multus.ParseNetworks(pod.Annotations[multus.NetworksAnnotation], pod.Namespace)
	_, isStatic := pod.Annotations[corev1.MirrorPodAnnotationKey]
	return (err == nil && len(selections) == 0) || pod.Spec.HostNetwork || isStatic ||
		pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed ||
		pod.Annotations[multus.NetworkStatusAnnotation] != "" || pod.Annotations[multus.AdmittedAnnotation] != "" ||
		slices.ContainsFunc(pod.Spec.ResourceClaims, plan.IsGenerated)
}
