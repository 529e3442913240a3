// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"
)

const (
	pollInterval = time.Second
	// quietPeriod is how long a rollout may stand still before its obstacles are shown. A healthy start has some too.
	quietPeriod = 20 * time.Second
	// probeQuietPeriod is the same for failed probes, which every pod has until its program has started.
	probeQuietPeriod = 90 * time.Second
	// failedProbe is the reason of kubelet's event for a failed probe.
	failedProbe = "Unhealthy"
)

// rollout is the state of the agents and the operator.
type rollout struct {
	// progress is for the user. It is empty until the controllers have seen the change.
	progress string
	done     bool
	// workloads has the names of the DaemonSet and the Deployment.
	workloads map[types.UID]string
}

// waitForRollout waits until all pods are current and available. A large cluster may take any time, as long as each
// step takes less than maxWait.
func (c *cluster) waitForRollout(ctx context.Context, out io.Writer, namespace string, maxWait time.Duration) error {
	var last rollout
	since := time.Now()
	shown := map[string]bool{}
	return wait.PollUntilContextCancel(ctx, pollInterval, true, func(ctx context.Context) (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		now, err := c.readRollout(ctx, namespace)
		if err == nil {
			if now.progress != last.progress && now.progress != "" {
				fmt.Fprintln(out, "Ready:", now.progress)
				since = time.Now()
			}
			last = now
			if now.done {
				return true, nil
			}
		}
		stalled := time.Since(since)
		if stalled < min(quietPeriod, maxWait) {
			return false, nil
		}
		var obstacles []string
		if err == nil {
			obstacles, err = c.obstacles(ctx, namespace, last.workloads, stalled >= min(probeQuietPeriod, maxWait))
		}
		if err != nil {
			obstacles = []string{err.Error()}
		}
		printNew(out, shown, "Waiting: ", obstacles)
		if stalled < maxWait {
			return false, nil
		}
		return false, fmt.Errorf("the rollout made no progress for %s; it continues by itself once the cause is fixed, "+
			"and kubectl -n %s describe pods -l %s shows more", maxWait, namespace, driverSelector)
	})
}

func (c *cluster) readRollout(ctx context.Context, namespace string) (rollout, error) {
	options := metav1.ListOptions{LabelSelector: driverSelector}
	agents, err := c.client.AppsV1().DaemonSets(namespace).List(ctx, options)
	if err != nil {
		return rollout{}, fmt.Errorf("read the agents' DaemonSet: %w", err)
	}
	operators, err := c.client.AppsV1().Deployments(namespace).List(ctx, options)
	if err != nil {
		return rollout{}, fmt.Errorf("read the operator's Deployment: %w", err)
	}
	r := rollout{done: true, workloads: map[types.UID]string{}}
	var parts []string
	observed := len(agents.Items) > 0
	// Old pods count as available too, so each of them is subtracted.
	add := func(what string, object metav1.ObjectMeta, generation int64, available, old, wanted int32) {
		r.workloads[object.UID] = object.Name
		observed = observed && generation >= object.Generation
		r.done = r.done && old == 0 && available >= wanted
		parts = append(parts, fmt.Sprintf("%d of %d %s", max(available-old, 0), wanted, what))
	}
	for _, ds := range agents.Items {
		s := ds.Status
		what := "agents"
		old := s.CurrentNumberScheduled - s.UpdatedNumberScheduled
		if old > 0 && ds.Spec.UpdateStrategy.Type == appsv1.OnDeleteDaemonSetStrategyType {
			what = fmt.Sprintf("agents (%d keep the old version until you delete their pods)", old)
			old = 0
		}
		add(what, ds.ObjectMeta, s.ObservedGeneration, s.NumberAvailable, old, s.DesiredNumberScheduled)
	}
	for _, d := range operators.Items {
		s := d.Status
		add("operators", d.ObjectMeta, s.ObservedGeneration, s.AvailableReplicas,
			s.Replicas-s.UpdatedReplicas, ptr.Deref(d.Spec.Replicas, 1))
	}
	r.done = r.done && observed
	if observed {
		r.progress = strings.Join(parts, ", ")
	}
	return r, nil
}

// obstacles returns the Warning events of the workloads and of their pods that are not ready, and the last words of
// failed containers.
func (c *cluster) obstacles(ctx context.Context, namespace string, workloads map[types.UID]string, withProbes bool,
) ([]string, error) {
	pods, err := c.client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: driverSelector})
	if err != nil {
		return nil, fmt.Errorf("list the driver's pods: %w", err)
	}
	events, err := c.client.CoreV1().Events(namespace).List(ctx, metav1.ListOptions{FieldSelector: "type=Warning"})
	if err != nil {
		return nil, fmt.Errorf("list the events: %w", err)
	}
	found := byNodes{}
	waiting := map[types.UID]string{}
	for _, pod := range pods.Items {
		if isReady(&pod) {
			continue
		}
		waiting[pod.UID] = cmp.Or(pod.Spec.NodeName, pod.Name)
		for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
			if t := cmp.Or(s.State.Terminated, s.LastTerminationState.Terminated); t != nil && t.ExitCode != 0 {
				found.add(waiting[pod.UID], "%s exited with code %d: %s", s.Name, t.ExitCode,
					strings.TrimSpace(t.Message))
			}
		}
	}
	for _, event := range events.Items {
		if event.Reason == failedProbe && !withProbes {
			continue
		}
		if name := cmp.Or(waiting[event.InvolvedObject.UID], workloads[event.InvolvedObject.UID]); name != "" {
			found.add(name, "%s", strings.TrimSpace(event.Message))
		}
	}
	return found.lines(""), nil
}

func isReady(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}
