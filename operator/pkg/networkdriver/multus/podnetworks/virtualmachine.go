// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/problem"
)

// instanceTimeout leaves the webhook time to answer.
const instanceTimeout = 3 * time.Second

var instanceResource = schema.GroupVersionResource{Group: kubevirt.Group, Version: "v1", Resource: "virtualmachineinstances"}

// describeGuest sets [kubevirt.GuestAnnotation] on the pod of a virtual machine. KubeVirt creates a refused pod again.
// A missing permission does not end by itself, so it refuses only the target of a migration.
func (m mutator) describeGuest(ctx context.Context, pod *corev1.Pod, namespace string) error {
	delete(pod.Annotations, kubevirt.GuestAnnotation)
	vm := kubevirt.Of(pod)
	if !vm.Exists() || strings.TrimSpace(pod.Annotations[multus.NetworksAnnotation]) == "" {
		return nil
	}
	guest, err := m.readGuest(ctx, namespace, vm)
	if client.IgnoreNotFound(err) != nil && (vm.Target || !apierrors.IsForbidden(err)) {
		return problem.Errorf("read the interfaces of virtual machine %s: %w", vm.Name, err).
			Fix("check that the operator may get %s", instanceResource.GroupResource())
	}
	if !vm.Target {
		guest.MACs = nil
	}
	text, err := json.Marshal(guest)
	pod.Annotations[kubevirt.GuestAnnotation] = string(text)
	return err
}

// readGuest asks the API server, because a cache of all instances would serve only the start of their pods.
func (m mutator) readGuest(ctx context.Context, namespace string, vm kubevirt.VM) (kubevirt.Guest, error) {
	ctx, cancel := context.WithTimeout(ctx, instanceTimeout)
	defer cancel()
	object, err := m.api.Resource(instanceResource).Namespace(namespace).Get(ctx, vm.Name, metav1.GetOptions{})
	if err != nil || object.GetUID() != vm.UID {
		return kubevirt.Guest{}, err
	}
	var instance kubevirt.Instance
	raw, err := object.MarshalJSON()
	if err := errors.Join(err, json.Unmarshal(raw, &instance)); err != nil {
		return kubevirt.Guest{}, err
	}
	return instance.Guest(), nil
}
