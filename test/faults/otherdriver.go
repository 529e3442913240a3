// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/test/lab"
	"github.com/cilium/networkdriver/test/otherdriver"
)

const (
	// otherDriver is the name of a second DRA driver, whose Prepare fails until the file otherReady exists. This
	// program runs as that driver when it is started with otherFlag.
	otherDriver = "other.networkdriver.test"
	otherFlag   = "other-driver"
	otherReady  = "/run/faults-other-ready"
)

// runOtherDriver runs the second driver on a node until the context is canceled.
func runOtherDriver(ctx context.Context, node string) error {
	return otherdriver.Driver{Name: otherDriver, Devices: []resourceapi.Device{{Name: "device"}},
		Ready: otherReady}.Run(ctx, node)
}

const otherObjects = `
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: other}
spec: {selectors: [{cel: {expression: 'device.driver == "` + otherDriver + `"'}}]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: other, namespace: %s}
spec: {spec: {devices: {requests: [{name: other, exactly: {deviceClassName: other}}]}}}
`

// otherFails starts a pod that has a VF and a device of the second driver, which fails to prepare it for the given
// duration.
func otherFails(duration time.Duration) func(context.Context, *bench, int) error {
	return func(ctx context.Context, b *bench, number int) error {
		program, err := os.Executable()
		if err != nil {
			return err
		}
		if err := b.ShareProgram(program, otherFlag); err != nil {
			return err
		}
		if err := b.Apply(ctx, []byte(fmt.Sprintf(otherObjects, b.ns))); err != nil {
			return err
		}
		if err := b.node.Start(ctx, otherFlag, filepath.Join(lab.ShareDir, otherFlag), "--"+otherFlag,
			b.node.Name()); err != nil {
			return err
		}
		b.pods++
		name := fmt.Sprintf("p%d-vf-plain", b.pods)
		err = b.create(ctx, name, kind{template: "vf", vlan: firstVLAN, shape: "plain", extraTemplate: "other"})
		if err == nil {
			time.Sleep(duration)
			var pod *corev1.Pod
			pod, err = b.Client.CoreV1().Pods(b.ns).Get(ctx, name, metav1.GetOptions{})
			if err == nil &&
				pod.Status.Phase != corev1.PodPending {
				err = fmt.Errorf("the pod is %s although another driver's device is not prepared", pod.Status.Phase)
			}
		}
		b.fault()
		if _, runErr := b.node.Run(ctx, "touch "+otherReady); err == nil {
			err = runErr
		}
		if err == nil {
			err = b.running(ctx, name)
		}
		b.recovered()
		err = errors.Join(err, b.delete(ctx, 1, name))
		_, stopErr := b.node.Stop(ctx, otherFlag)
		_, runErr := b.node.Run(ctx, fmt.Sprintf("rm -rf %s /var/lib/kubelet/plugins/%s /var/lib/kubelet/plugins_registry/%s*", otherReady, otherDriver, otherDriver))
		deleteErr := b.Client.ResourceV1().ResourceSlices().DeleteCollection(ctx, metav1.DeleteOptions{},
			metav1.ListOptions{FieldSelector: "spec.driver=" + otherDriver})
		return errors.Join(err, stopErr, runErr, deleteErr)
	}
}

// addClaim adds a second claim, from the given template, to a pod.
func addClaim(pod *corev1.Pod, template string) {
	pod.Spec.ResourceClaims = append(pod.Spec.ResourceClaims,
		corev1.PodResourceClaim{Name: "also", ResourceClaimTemplateName: ptr.To(template)})
	pod.Spec.Containers[0].Resources.Claims = append(pod.Spec.Containers[0].Resources.Claims,
		corev1.ResourceClaim{Name: "also"})
}
