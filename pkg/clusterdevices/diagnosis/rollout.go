// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"context"
	"regexp"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// This file recognizes a rollout that waits for its own addresses. For example, the Deployment web has three replicas
// on a network with three addresses. With up to three replicas, Kubernetes by default starts a new pod before it stops
// an old one. The new pod web-7c9d5b6f4-x2k8q thus waits for an address, while web-5f6b8d9c7-m4n7p and the two other
// old pods keep theirs until it is ready. The fix is to let one old pod stop first.
//
// The role for viewers cannot read Deployments, so the pods' names show the rollout: both start with "web-", but the
// hashes of their templates, 7c9d5b6f4 and 5f6b8d9c7, differ.

// deploymentOf returns the name of a pod's Deployment and the hash of its template. Both are empty for any other pod.
func deploymentOf(pod *corev1.Pod) (name, hash string) {
	hash = pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey]
	if owner := metav1.GetControllerOf(pod); owner != nil && owner.Kind == "ReplicaSet" {
		if name, found := strings.CutSuffix(owner.Name, "-"+hash); found && advice.IsName(name) {
			return name, hash
		}
	}
	return "", ""
}

// readRollout finds the networks on which the pods that this one is to replace have addresses.
func (t *diagnoser) readRollout(ctx context.Context) {
	deployment, hash := deploymentOf(t.pod)
	if deployment == "" || t.pod.Status.Phase != corev1.PodPending || t.pod.Spec.NodeName == "" {
		return
	}
	const generated = `[bcdfghjklmnpqrstvwxz2456789]` // the characters of Kubernetes' hashes and random suffixes
	sibling := regexp.MustCompile(`^` + regexp.QuoteMeta(deployment) + `-(` + generated + `{6,})-` + generated + `{5}$`)
	t.wasRead("the other claims of the pod's Deployment",
		t.read.Claims(ctx, t.pod.Namespace, func(claim *resourceapi.ResourceClaim) {
			for _, use := range inventory.UsesOf(claim) {
				if m := sibling.FindStringSubmatch(use.Pod); m != nil && m[1] != hash && len(use.Addresses) > 0 {
					t.heldByOldPods = append(t.heldByOldPods, use.Network)
				}
			}
		}))
}

// adviseRollout returns the advice for a pod that waits for an address of the pods that it is to replace.
func (t *diagnoser) adviseRollout() advice.Advice {
	deployment, _ := deploymentOf(t.pod)
	return advice.Advice{
		Cause: "the old pods of its Deployment keep their addresses until new pods are ready",
		Fix: "let an old pod stop first: kubectl patch deployment -n " + t.pod.Namespace + " " + deployment +
			` -p '{"spec":{"strategy":{"rollingUpdate":{"maxUnavailable":1}}}}'`,
	}
}
