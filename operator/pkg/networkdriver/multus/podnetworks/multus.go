// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// refuseBesideMultus returns an error while Multus runs, because Multus would attach each network a second time. Only
// the administrator's namespaces count, because a tenant can make a DaemonSet look like Multus without any privilege.
func refuseBesideMultus(ctx context.Context, objects client.Reader, namespaces []string) error {
	daemonSets := &appsv1.DaemonSetList{}
	if err := objects.List(ctx, daemonSets, client.UnsafeDisableDeepCopy); err != nil {
		return fmt.Errorf("look for Multus: %w", err)
	}
	for i := range daemonSets.Items {
		if d := &daemonSets.Items[i]; slices.Contains(namespaces, d.Namespace) && runsMultus(d) {
			return fmt.Errorf("the network driver does not handle this annotation while Multus runs (DaemonSet %s/%s); "+
				"remove Multus, or set the Helm value multusAnnotations.enabled to false", d.Namespace, d.Name)
		}
	}
	return nil
}

// runsMultus recognizes the DaemonSets of Multus and its distributions. Their helpers, such as an admission
// controller, mount no CNI directory of the host.
func runsMultus(d *appsv1.DaemonSet) bool {
	pod := d.Spec.Template.Spec
	return d.Status.CurrentNumberScheduled > 0 &&
		slices.ContainsFunc(pod.Volumes, func(v corev1.Volume) bool {
			return v.HostPath != nil && strings.Contains(v.HostPath.Path, "cni")
		}) &&
		slices.ContainsFunc(pod.Containers, func(c corev1.Container) bool {
			return strings.Contains(c.Name, "multus") || strings.Contains(path.Base(c.Image), "multus")
		})
}

// stripDaemonSet is a cache transform that keeps only the name of a DaemonSet that does not run Multus.
func stripDaemonSet(obj any) (any, error) {
	if d, ok := obj.(*appsv1.DaemonSet); ok && !runsMultus(d) {
		return &appsv1.DaemonSet{
			ObjectMeta: metav1.ObjectMeta{Namespace: d.Namespace, Name: d.Name, ResourceVersion: d.ResourceVersion},
		}, nil
	}
	return obj, nil
}
