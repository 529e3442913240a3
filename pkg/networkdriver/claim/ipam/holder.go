// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// explainTimeout bounds the requests that only improve a message.
const explainTimeout = 2 * time.Second

// Cluster reads single pods and nodes.
type Cluster interface {
	corev1client.PodsGetter
	corev1client.NodesGetter
}

// explainHolder returns why the holder still has an address, and the fix. It returns "" if it cannot find out, or if
// the holder is another tenant. isFault is true if the cluster, and not the tenant, keeps the address in use.
func (al *Allocator) explainHolder(ctx context.Context, row *tables.DRAAllocation,
	holder *v2alpha1.CiliumNetworkDriverAddress) (why string, isFault bool) {
	spec := &holder.Spec
	if spec.Namespace != row.ClaimNamespace {
		return "", false
	}
	if spec.Service != "" {
		return problem.Sprintf("that Service's annotation requests it").
			Fix("request another address for the pod, because the Service's address is added beside the pod's own"), false
	}
	if spec.State == v2alpha1.AddressReleased {
		return problem.Sprintf("the network's addressReuse reserves it for the next pod of that name").
			Fix("request another address, or ask an administrator to delete %s %s", v2alpha1.AddressKind, holder.Name), false
	}
	if kubevirt.IsLeftToGuest(holder.Labels) {
		return problem.Sprintf("that pod's virtual machine has migrated, and its guest may still use the address").
			Fix("request another address, or restart that virtual machine"), false
	}
	ctx, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()
	switch node, err := al.cluster.Nodes().Get(ctx, spec.Node, metav1.GetOptions{ResourceVersion: "0"}); {
	case apierrors.IsNotFound(err) || err == nil && isOutOfService(node):
		return problem.Sprintf("that node is deleted or out of service").
			Fix("wait until the operator releases its addresses"), true
	case err == nil && !isReady(node):
		return problem.Sprintf("that node is not ready, and the pod may still run there").
			Fix("start the node, or, if it is powered off, delete the Node or taint it with %s",
				corev1.TaintNodeOutOfService), true
	}
	pod, err := al.readPod(ctx, spec.Namespace, spec.Pod.Name)
	switch {
	case err != nil:
		return "", false
	case string(pod.UID) != spec.Pod.UID, pod.Status.Phase == corev1.PodSucceeded, pod.Status.Phase == corev1.PodFailed:
		return problem.Sprintf("that pod has terminated, but its node has not released the address yet").
			Fix("if this lasts, check the agent there"), true
	case pod.DeletionTimestamp != nil:
		return problem.Sprintf("that pod is terminating").Fix("wait until it has stopped"), false
	}
	own, err := al.readPod(ctx, row.ClaimNamespace, row.PodName)
	if err != nil {
		return "", false
	}
	return explainRivals(own, pod), false
}

// readPod returns an empty pod if none has the name. The agent may list pods, but not get them.
func (al *Allocator) readPod(ctx context.Context, namespace, name string) (*corev1.Pod, error) {
	list, err := al.cluster.Pods(namespace).List(ctx,
		metav1.SingleObject(metav1.ObjectMeta{Name: name, ResourceVersion: "0"}))
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(list.Items, func(p corev1.Pod) bool { return p.Name == name }); i >= 0 {
		return &list.Items[i], nil
	}
	return &corev1.Pod{}, nil
}

// explainRivals returns the fix for two pods that are both meant to run.
func explainRivals(own, holder *corev1.Pod) string {
	a, b := metav1.GetControllerOf(own), metav1.GetControllerOf(holder)
	switch name := deploymentOf(own); {
	case a != nil && b != nil && a.UID == b.UID:
		return problem.Sprintf("both pods are replicas of one workload").
			Fix("run one replica, or remove the fixed address")
	case name != "" && name == deploymentOf(holder):
		return problem.Sprintf("the rolling update of Deployment %s keeps that pod until this one is ready", name).
			Fix("give the Deployment the strategy Recreate, and remove its rollingUpdate")
	}
	return problem.Sprintf("that pod still uses it").Fix("request another address, or delete that pod")
}

// deploymentOf returns the name of the pod's Deployment, or "".
func deploymentOf(pod *corev1.Pod) string {
	if owner := metav1.GetControllerOf(pod); owner != nil && owner.Kind == "ReplicaSet" {
		if name, ok := strings.CutSuffix(owner.Name, "-"+pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey]); ok {
			return name
		}
	}
	return ""
}

func isReady(node *corev1.Node) bool {
	return slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	})
}

func isOutOfService(node *corev1.Node) bool {
	return slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool {
		return t.Key == corev1.TaintNodeOutOfService
	})
}
