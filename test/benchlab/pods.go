// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/cputime"
	"github.com/cilium/networkdriver/test/lab"
)

// kind is a group of pods that start at once.
type kind struct {
	name, title string
	// pods is their number, and vfs is the number of VFs in each.
	pods, vfs int
	// every is the number of single pods for each measurement of this kind.
	every int
	// macvlan gives each pod a macvlan interface in a network that has only a subnet.
	macvlan bool
}

// plain is the name of the kind that has no second network.
const plain = "none"

var kinds = []kind{
	{"vf", "One pod with a VF", 1, 1, 1, false}, {"pods", "Seven pods at once", vfCount, 1, 4, false},
	{"vfs", "One pod with seven VFs", 1, vfCount, 2, false}, {"macvlan", "One pod with macvlan", 1, 0, 1, true},
	{plain, "A pod without a claim", 1, 0, 1, false},
}

func (k kind) hasClaim() bool { return k.vfs > 0 || k.macvlan }

func kindNames() string {
	var names []string
	for _, k := range kinds {
		names = append(names, k.name)
	}
	return strings.Join(names, ",")
}

const (
	vfCount   = 7
	podIfName = "net0"
	vlan      = 1001
	// macvlanParent is not the PF of the VFs.
	macvlanParent = lab.Uplink2
	// waitTimeout limits how long a pod may take to start or to disappear. Kubelet can take 90 seconds to retry.
	waitTimeout = 3 * time.Minute
)

// manifest returns the NodeConfig, the networks, and a DeviceClass and claim templates for each driver.
func manifest(node string) string {
	all := fmt.Sprintf(`
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNodeConfig
metadata: {name: %[1]s}
spec:
  deviceManagerConfigs:
    sriov: {enabled: true, ifaces: [{ifName: %[2]s, vfCount: %[3]d}]}
    macvlan: {enabled: true, parents: [{ifName: %[5]s}]}
  pools:
  - {name: sriov-pool, filter: {deviceManagers: [sr-iov], pfNames: [%[2]s]}}
  - {name: macvlan, podCapabilities: %[7]s, filter: {deviceManagers: [macvlan], parentIfNames: [%[5]s]}}
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: bench}
spec: {namespaceSelector: {}, vlan: %[4]d, subnets: [{cidr: 10.77.0.0/16}]}
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: macvlan}
spec: {namespaceSelector: {}, subnets: [{cidr: 10.78.0.0/24}]}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: macvlan}
spec:
  selectors: [{cel: {expression: 'device.driver == "%[6]s" && device.attributes["%[6]s"].pool == "macvlan"'}}]
  config: [{opaque: {driver: %[6]s, parameters: {network: macvlan, podIfName: eth1}}}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: macvlan}
spec: {spec: {devices: {requests: [{name: net, exactly: {deviceClassName: macvlan}}]}}}`,
		node, lab.Uplink, vfCount, vlan, macvlanParent, v2alpha1.DefaultDriverName, v2alpha1.CapabilitiesNetAdmin)
	for driver, condition := range map[string]string{
		v2alpha1.DefaultDriverName: ` && device.attributes["` + v2alpha1.DefaultDriverName + `"].pool == "sriov-pool"`,
		emptyDriverName:            "",
	} {
		all += fmt.Sprintf(`
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: %[1]s}
spec:
  selectors: [{cel: {expression: 'device.driver == "%[1]s"%[2]s'}}]
  config: [{opaque: {driver: %[1]s, parameters: {network: bench}}}]`, driver, condition)
		for _, count := range []int{1, vfCount} {
			all += fmt.Sprintf(`
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: %[1]s%[2]d}
spec: {spec: {devices: {requests: [{name: net, exactly: {deviceClassName: %[1]s, count: %[2]d}}]}}}`, driver, count)
		}
	}
	return all
}

// measure creates and deletes the pods of a kind, the only ones on the node. The timeline is that of the last to run.
func (b *bench) measure(ctx context.Context, k kind) (podResult, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*waitTimeout)
	defer cancel()
	before, err := b.read(ctx)
	if err != nil {
		return podResult{}, err
	}
	pods := b.Client.CoreV1().Pods(metav1.NamespaceDefault)
	events, err := pods.Watch(ctx, metav1.ListOptions{})
	if err != nil {
		return podResult{}, err
	}
	defer events.Stop()
	l, last, err := b.start(ctx, k, events)
	if err != nil {
		return l, errors.Join(err, b.warnings())
	}
	running, err := cputime.Read(ctx, b.node)
	if err == nil && b.current == cniPlugins {
		err = b.checkPluginsRan(ctx, k.pods)
	}
	if err != nil {
		return l, err
	}
	start := time.Now()
	if err := pods.DeleteCollection(ctx, metav1.DeleteOptions{}, metav1.ListOptions{}); err != nil {
		return l, err
	}
	isGone := func(e watch.Event, _ *corev1.Pod) bool { return e.Type == watch.Deleted }
	if _, err := await(events, k.pods, "is gone", isGone); err != nil {
		return l, err
	}
	l.End = time.Since(start).Seconds()
	gone, err := cputime.Read(ctx, b.node)
	if err != nil {
		return l, err
	}
	l.CPU = running.Since(before.cpu)
	l.EndCPU = gone.Since(running)
	err = b.complete(ctx, &l, before, string(last), k)
	return l, err
}

// start creates the pods and waits until all of them run. It returns the UID of the last one.
func (b *bench) start(ctx context.Context, k kind, events watch.Interface) (podResult, kubetypes.UID, error) {
	start := time.Now()
	for range k.pods {
		if err := b.create(ctx, k); err != nil {
			return podResult{}, "", err
		}
	}
	claimed := map[kubetypes.UID]float64{}
	bound := map[kubetypes.UID]float64{}
	last, err := await(events, k.pods, "runs", func(_ watch.Event, p *corev1.Pod) bool {
		now := time.Since(start).Seconds()
		if len(p.Status.ResourceClaimStatuses) == len(p.Spec.ResourceClaims) {
			claimed[p.UID] = cmp.Or(claimed[p.UID], now)
		}
		if p.Spec.NodeName != "" {
			bound[p.UID] = cmp.Or(bound[p.UID], now)
		}
		return p.Status.Phase == corev1.PodRunning
	})
	l := podResult{Start: time.Since(start).Seconds(), Controller: claimed[last], Scheduler: bound[last] - claimed[last]}
	return l, last, err
}

// create creates a pod. It retries while the API server refuses pods because a new namespace has no ServiceAccount yet.
func (b *bench) create(ctx context.Context, k kind) error {
	b.pods++
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprintf("bench-%s-%d", k.name, b.pods)},
		Spec: corev1.PodSpec{
			Containers: []corev1.Container{{Name: "app", Image: lab.TestImage, ImagePullPolicy: corev1.PullIfNotPresent,
				// The command exits on SIGTERM, so that the results do not include the grace period.
				Command: []string{"sh", "-c", "trap 'exit 0' TERM; sleep 1000000 & wait"}}},
		},
	}
	if k.hasClaim() && b.current != cniPlugins {
		template := fmt.Sprint(v2alpha1.DefaultDriverName, k.vfs)
		if b.current == emptyDriver {
			template = fmt.Sprint(emptyDriverName, max(k.vfs, 1))
		} else if k.macvlan {
			template = "macvlan"
		}
		pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "net", ResourceClaimTemplateName: &template}}
		pod.Spec.Containers[0].Resources.Claims = []corev1.ResourceClaim{{Name: "net"}}
	}
	for {
		_, err := b.Client.CoreV1().Pods(metav1.NamespaceDefault).Create(ctx, pod, metav1.CreateOptions{})
		if !apierrors.IsForbidden(err) || ctx.Err() != nil {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// await waits until a number of pods have satisfied the condition, and returns the UID of the last one.
func await(events watch.Interface, count int, what string, is func(watch.Event, *corev1.Pod) bool) (kubetypes.UID, error) {
	done := sets.New[kubetypes.UID]()
	late := time.After(waitTimeout)
	for {
		select {
		case e, ok := <-events.ResultChan():
			pod, isPod := e.Object.(*corev1.Pod)
			if !ok || !isPod {
				return "", fmt.Errorf("the watch closed before the pod %s: %v", what, e.Object)
			}
			if is(e, pod) && done.Insert(pod.UID).Len() == count {
				return pod.UID, nil
			}
		case <-late:
			return "", fmt.Errorf("timed out after %v waiting until the pod %s", waitTimeout, what)
		}
	}
}

// warnings returns the warning events of the pods as an error.
func (b *bench) warnings() error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	list, err := b.Client.CoreV1().Events(metav1.NamespaceDefault).List(ctx,
		metav1.ListOptions{FieldSelector: "type=Warning"})
	if err != nil {
		return err
	}
	var errs []error
	for _, e := range list.Items {
		errs = append(errs, fmt.Errorf("%s: %s", e.Reason, e.Message))
	}
	return errors.Join(errs...)
}
