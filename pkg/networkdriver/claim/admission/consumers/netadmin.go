// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/lru"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

const (
	// endedPods is the number of terminated pods whose capabilities are remembered. The number far exceeds the number
	// of pods that a node runs.
	endedPods = 1024
	// askTimeout bounds how long the release of a device waits for the API server.
	askTimeout = 2 * time.Second
)

// administrator returns a container that has NET_ADMIN in the pod but is not privileged on the node, or "".
func administrator(pod *corev1.Pod) string {
	for _, c := range containersOf(pod) {
		if c.has == netAdmin {
			return c.name
		}
	}
	return ""
}

// isTerminating reports whether the pod will start no more containers. Kubelet reports a terminal phase only after
// Unprepare, but it sets the reason of the condition as soon as the last container has exited.
func isTerminating(pod *corev1.Pod) bool {
	return pod.DeletionTimestamp != nil ||
		pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed ||
		slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
			return c.Type == corev1.ContainersReady && (c.Reason == "PodCompleted" || c.Reason == "PodFailed")
		})
}

// end records the capabilities of a pod that will start no more containers. The caller holds the store's lock.
func (s *store) end(pod *corev1.Pod) {
	if len(pod.Spec.ResourceClaims) == 0 && pod.Status.ExtendedResourceClaimStatus == nil {
		return
	}
	if s.ended == nil {
		s.ended = lru.New(endedPods)
	}
	isPrivileged := slices.ContainsFunc(containersOf(pod), func(c container) bool { return c.privileged })
	s.ended.Add(pod.UID, endedPod{administrator(pod), isPrivileged})
}

// endedPod holds the capabilities that a pod has had.
type endedPod struct {
	// administrator is the result of the function of that name.
	administrator string
	wasPrivileged bool
}

// endOf returns what [store.end] recorded.
func (s *store) endOf(pod kubetypes.UID) (ended endedPod, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended == nil {
		return endedPod{}, false
	}
	value, known := s.ended.Get(pod)
	ended, _ = value.(endedPod)
	return ended, known
}

// administratorOf returns the container that [store.end] recorded.
func (s *store) administratorOf(pod kubetypes.UID) (container string, known bool) {
	ended, known := s.endOf(pod)
	return ended.administrator, known
}

// Administers reports whether a container of the pod is known to be privileged or to have NET_ADMIN.
func (ch *Checker) Administers(pod kubetypes.UID) bool {
	kept, _ := ch.pods.of(pod)
	return slices.ContainsFunc(kept.containers, func(c container) bool { return c.has == netAdmin || c.privileged })
}

// WasUnprivileged reports whether the pod is known to have ended without a container that was privileged or had
// NET_ADMIN. It does not ask the API server.
func (ch *Checker) WasUnprivileged(pod kubetypes.UID) bool {
	ended, known := ch.pods.endOf(pod)
	return known && ended == endedPod{}
}

// Administered returns the reason why the device's pod may have created links on top of the device, or "". Unless the
// pod is terminating, Administered asks the API server, because the pod may have an ephemeral container that the
// agent has not seen yet.
func (ch *Checker) Administered(ctx context.Context, row *tables.DRAAllocation) string {
	container, known := ch.pods.administratorOf(row.PodUID)
	if !known {
		ctx, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		if pod, err := ch.ask(ctx, row); err == nil {
			container = administrator(pod)
		} else {
			container, known = ch.pods.administratorOf(row.PodUID) // the pod may just have been deleted
			if !known {
				return "its pod's capabilities are unknown: " + err.Error()
			}
		}
	}
	if container == "" {
		return ""
	}
	return fmt.Sprintf("container %s of its pod had NET_ADMIN", container)
}

// MayStack returns a test like [Checker.Administered] that does not ask the API server. It is true for an unknown pod.
func (ch *Checker) MayStack() func(*tables.DRAAllocation) bool {
	return func(row *tables.DRAAllocation) bool {
		if container, ended := ch.pods.administratorOf(row.PodUID); ended {
			return container != ""
		}
		pod, known := ch.pods.of(row.PodUID)
		return !known || slices.ContainsFunc(pod.containers, func(c container) bool { return c.has == netAdmin })
	}
}

// ask gets the device's pod from the API server.
func (ch *Checker) ask(ctx context.Context, row *tables.DRAAllocation) (*corev1.Pod, error) {
	named := fields.Set{"spec.nodeName": ch.Node, "metadata.name": row.PodName}
	list, err := ch.PriorityClient.Pods(row.ClaimNamespace).List(ctx, metav1.ListOptions{FieldSelector: named.String()})
	if err != nil {
		return nil, fmt.Errorf("get the pod: %w", err)
	}
	for i := range list.Items {
		if pod := &list.Items[i]; pod.UID == row.PodUID {
			return pod, nil
		}
	}
	return nil, fmt.Errorf("pod %s is gone", row.Pod())
}
