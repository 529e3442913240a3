// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/cache"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/services/addresses"
)

func newService(namespace, name, network, selector string) *corev1.Service {
	return &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name, Annotations: map[string]string{
			networkAnnotation: network, selectorAnnotation: selector,
		}},
		Spec: corev1.ServiceSpec{ClusterIP: corev1.ClusterIPNone},
	}
}

// newPod returns a ready pod of a StatefulSet whose name, label and Service are app.
func newPod(namespace, name, app string) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name, Labels: map[string]string{"app": app}},
		Spec: corev1.PodSpec{NodeName: "node1", Hostname: name, Subdomain: app, Containers: []corev1.Container{{
			Name: "app", Image: "app", Ports: []corev1.ContainerPort{{Name: "data", ContainerPort: 4420}},
		}}},
		Status: podStatus(corev1.ConditionTrue),
	}
}

func podStatus(ready corev1.ConditionStatus) corev1.PodStatus {
	return corev1.PodStatus{
		Phase: corev1.PodRunning, PodIPs: []corev1.PodIP{{IP: "10.244.1.2"}},
		Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: ready}},
	}
}

func newClaim(pod *corev1.Pod) *resourceapi.ResourceClaim {
	return &resourceapi.ResourceClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name},
		Spec: resourceapi.ResourceClaimSpec{Devices: resourceapi.DeviceClaim{Requests: []resourceapi.DeviceRequest{{
			Name: "net", Exactly: &resourceapi.ExactDeviceRequest{DeviceClassName: "vf"},
		}}}},
	}
}

// noAddresses is for Services that request no address.
type noAddresses struct{}

func (noAddresses) Watch(context.Context, func(cache.ObjectName)) error { return nil }

func (noAddresses) Sync(context.Context, cache.ObjectName, addresses.Service) (addresses.Result, error) {
	return addresses.Result{}, nil
}

func (noAddresses) LastTarget(context.Context, cache.ObjectName) (string, labels.Selector, error) {
	return "", nil, nil
}
