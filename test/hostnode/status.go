// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostnode

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// now has the precision of the API, so that a status equals the stored one.
func now() metav1.Time { return metav1.Now().Rfc3339Copy() }

func (c *container) setState(state corev1.ContainerState) {
	if c.status.State.Terminated != nil {
		c.status.LastTerminationState = c.status.State
	}
	c.status.State = state
}

func (c *container) setWaiting(reason, message string) {
	c.setState(corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason, Message: message}})
}

func (c *container) setTerminated(exitCode int32) {
	reason := "Error"
	if exitCode == 0 {
		reason = "Completed"
	}
	c.setState(corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{
		ExitCode: exitCode, Reason: reason, StartedAt: c.status.State.Running.StartedAt, FinishedAt: now(),
	}})
}

func isFinal(phase corev1.PodPhase) bool {
	return phase == corev1.PodSucceeded || phase == corev1.PodFailed
}

func (w *podWorker) phaseOfContainers() corev1.PodPhase {
	var pending, running, failed bool
	for _, c := range w.containers {
		failed = failed || c.isDone() && c.status.State.Terminated.ExitCode != 0
		if failed && c.isInit {
			return corev1.PodFailed
		}
		pending = pending || c.status.ContainerID == ""
		running = running || !c.isDone()
	}
	switch {
	case pending:
		return corev1.PodPending
	case running:
		return corev1.PodRunning
	case failed:
		return corev1.PodFailed
	}
	return corev1.PodSucceeded
}

// report writes the pod's status if the API server has another.
func (w *podWorker) report(ctx context.Context) {
	stored := w.pod.Load()
	pod := stored.DeepCopy()
	s := &pod.Status
	s.Phase = w.phase
	s.HostIPs = []corev1.HostIP{{IP: w.Address}}
	s.HostIP = w.Address
	if s.StartTime == nil {
		s.StartTime = new(now())
	}
	if w.sandbox != nil {
		s.PodIP = w.sandbox.IPs[0]
		s.PodIPs = nil
		for _, ip := range w.sandbox.IPs {
			s.PodIPs = append(s.PodIPs, corev1.PodIP{IP: ip})
		}
	}
	initialized := true
	ready := true
	s.InitContainerStatuses = nil
	s.ContainerStatuses = nil
	for _, c := range w.containers {
		if c.isInit {
			c.status.Ready = c.isDone() && c.status.State.Terminated.ExitCode == 0
			s.InitContainerStatuses = append(s.InitContainerStatuses, c.status)
			initialized = initialized && c.status.Ready
		} else {
			c.status.Ready = c.process != nil && (c.spec.ReadinessProbe == nil || c.process.Ready.Load())
			s.ContainerStatuses = append(s.ContainerStatuses, c.status)
			ready = ready && c.status.Ready
		}
	}
	setCondition(s, corev1.PodReadyToStartContainers, w.sandbox != nil)
	setCondition(s, corev1.PodInitialized, initialized)
	setCondition(s, corev1.ContainersReady, ready)
	for _, gate := range pod.Spec.ReadinessGates {
		ready = ready && slices.ContainsFunc(s.Conditions, func(c corev1.PodCondition) bool {
			return c.Type == gate.ConditionType && c.Status == corev1.ConditionTrue
		})
	}
	setCondition(s, corev1.PodReady, ready)
	if equality.Semantic.DeepEqual(pod.Status, stored.Status) {
		return
	}
	written, err := w.Client.CoreV1().Pods(pod.Namespace).UpdateStatus(ctx, pod, metav1.UpdateOptions{})
	if err == nil {
		w.pod.CompareAndSwap(stored, written)
	}
}

func setCondition(s *corev1.PodStatus, kind corev1.PodConditionType, isTrue bool) {
	want := corev1.PodCondition{Type: kind, Status: corev1.ConditionFalse, LastTransitionTime: now()}
	if isTrue {
		want.Status = corev1.ConditionTrue
	}
	if i := slices.IndexFunc(s.Conditions, func(c corev1.PodCondition) bool { return c.Type == kind }); i < 0 {
		s.Conditions = append(s.Conditions, want)
	} else if s.Conditions[i].Status != want.Status {
		s.Conditions[i] = want
	}
}

func (w *podWorker) warn(ctx context.Context, reason, prefix string, cause error) {
	pod := w.pod.Load()
	_, _ = w.Client.CoreV1().Events(pod.Namespace).Create(ctx, &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{GenerateName: pod.Name},
		InvolvedObject: corev1.ObjectReference{Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID},
		Type:           corev1.EventTypeWarning, Reason: reason, Message: prefix + cause.Error(),
		Source: corev1.EventSource{Component: "kubelet"}, LastTimestamp: metav1.Now(),
	}, metav1.CreateOptions{})
}
