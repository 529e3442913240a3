// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package status

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/clusterdevices/diagnosis"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// patience is how long a pod may take to start, or to stop after its grace period.
const patience = 30 * time.Second

// These limit the diagnoses of one run. That of a pod without a node reads the devices of all nodes.
const maxScheduled, maxUnscheduled = 30, 8

const diagnoseItself = "run the next command, which diagnoses one pod"

type diagnose func(*corev1.Pod) (*diagnosis.Diagnosis, error)

// checkPods counts a pod as ready unless it has a problem that is worse than a warning.
func (f *problems) checkPods(screenings []diagnosis.Screening, now time.Time, diagnose diagnose) Count {
	var waiting []diagnosis.Screening
	for _, s := range screenings {
		if s.Waits {
			waiting = append(waiting, s)
			continue
		}
		for _, finding := range s.Findings {
			f.addForPod(s.Pod, severityOf(finding), finding)
		}
	}
	f.checkWaiting(waiting, now, diagnose)
	troubled := map[string]bool{}
	for _, p := range f.all {
		for _, pod := range p.Pods {
			troubled[pod] = troubled[pod] || p.Severity != Warning
		}
	}
	var count Count
	for _, s := range screenings {
		if isTroubled := troubled[nameOf(s.Pod)]; s.HasDevices || s.Waits || isTroubled {
			count.add(s.HasDevices && !isTroubled)
		}
	}
	return count
}

func nameOf(pod *corev1.Pod) string { return pod.Namespace + "/" + pod.Name }

func severityOf(f diagnosis.Finding) Severity {
	switch f.Kind {
	case diagnosis.Mistake:
		return Mistake
	case diagnosis.Outdated:
		return Warning
	}
	return Error
}

// addForPod groups the findings that differ only in the names of the pod and its node.
func (f *problems) addForPod(pod *corev1.Pod, severity Severity, finding diagnosis.Finding) {
	isOwnName := func(word string) bool {
		word = strings.TrimRight(word, ":,;")
		return word == pod.Name || word == pod.Spec.NodeName
	}
	f.addAs(strings.Join(slices.DeleteFunc(strings.Fields(finding.What), isOwnName), " "), Problem{
		Severity: severity, Advice: advice.Advice{Cause: finding.What, Fix: finding.Do},
		Pods: []string{nameOf(pod)}, Next: "kubectl ndev pod " + nameOf(pod),
	})
}

// checkWaiting diagnoses one pod of each group of replicas, as far as the limits allow. The others are as severe as the
// worst of those, so that tenants cannot fail the cluster's status by repeating a mistake.
func (f *problems) checkWaiting(waiting []diagnosis.Screening, now time.Time, diagnose diagnose) {
	report := func(group []diagnosis.Screening, severity Severity, finding diagnosis.Finding) Severity {
		if isInTransition(group[0].Pod, now) {
			severity = Pending
		}
		for _, s := range group {
			f.addForPod(s.Pod, severity, finding)
		}
		return severity
	}
	scheduledLeft := maxScheduled
	unscheduledLeft := maxUnscheduled
	worst := Pending
	var undiagnosed [][]diagnosis.Screening
	for _, group := range groupReplicas(waiting, now) {
		left := &unscheduledLeft
		if group[0].Pod.Spec.NodeName != "" {
			left = &scheduledLeft
		}
		if *left == 0 {
			undiagnosed = append(undiagnosed, group)
			continue
		}
		*left--
		finding, found := f.firstFinding(group[0].Pod, diagnose)
		if !found {
			continue
		}
		if finding.IsAgentLockedOut {
			f.lockedOut = append(f.lockedOut, group[0].Pod.Spec.NodeName)
		}
		severity := report(group, severityOf(finding), finding)
		if severity.rank() < worst.rank() {
			worst = severity
		}
	}
	for _, group := range undiagnosed {
		report(group, worst, diagnosis.Finding{
			What: "the pod waits, and was not diagnosed because too many pods wait", Do: diagnoseItself,
		})
		if first := group[0]; first.HasDevices && len(first.Findings) > 0 { // These need no diagnosis.
			report(group, severityOf(first.Findings[0]), first.Findings[0])
		}
	}
}

// firstFinding finds nothing for a pod that is gone, or waits for something other than its devices. What the diagnosis
// could not read is a problem of its own, because that is an error however new the pod is.
func (f *problems) firstFinding(pod *corev1.Pod, diagnose diagnose) (_ diagnosis.Finding, found bool) {
	d, err := diagnose(pod)
	if apierrors.IsNotFound(err) {
		return diagnosis.Finding{}, false
	}
	if err != nil {
		f.addAs("a pod that waits", unread("a pod that waits: "+err.Error()))
		return diagnosis.Finding{
			Kind: diagnosis.Unknown, What: "the pod waits, and its diagnosis has failed", Do: diagnoseItself,
		}, true
	}
	for _, gap := range d.Unread {
		if !gap.IsDenied() || f.isClusterWide { // A tenant is not meant to read the cluster's objects.
			f.addAs(gap.What, unread(gap.String()))
		}
	}
	if len(d.Missing) == 0 {
		return diagnosis.Finding{}, false
	}
	return d.Missing[0], true
}

func isInTransition(pod *corev1.Pod, now time.Time) bool {
	since := pod.CreationTimestamp
	if pod.DeletionTimestamp != nil {
		since = *pod.DeletionTimestamp
	}
	return now.Sub(since.Time) < patience
}

// groupReplicas groups the pods that have the same controller, node and state. Each namespace has one group before any
// has a second, and pods in transition are last.
func groupReplicas(waiting []diagnosis.Screening, now time.Time) [][]diagnosis.Screening {
	type identity struct {
		namespace, name, node             string
		owner                             types.UID
		hasDevices, isDeleted, isChanging bool
	}
	groups := map[identity][]diagnosis.Screening{}
	turns := map[identity]int{}
	var order []identity
	inNamespace := map[string]int{}
	for _, s := range waiting {
		id := identity{
			namespace: s.Pod.Namespace, name: s.Pod.Name, node: s.Pod.Spec.NodeName,
			hasDevices: s.HasDevices, isDeleted: s.Pod.DeletionTimestamp != nil, isChanging: isInTransition(s.Pod, now),
		}
		if owner := metav1.GetControllerOf(s.Pod); owner != nil {
			id.name = owner.Name
			id.owner = owner.UID
		}
		if groups[id] == nil {
			order = append(order, id)
			turns[id] = len(waiting)
			if !id.isChanging {
				turns[id] = inNamespace[id.namespace]
				inNamespace[id.namespace]++
			}
		}
		groups[id] = append(groups[id], s)
	}
	slices.SortStableFunc(order, func(a, b identity) int { return turns[a] - turns[b] })
	sorted := make([][]diagnosis.Screening, len(order))
	for i, id := range order {
		sorted[i] = groups[id]
	}
	return sorted
}
