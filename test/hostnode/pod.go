// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostnode

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/containerd/nri/pkg/api"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/concurrency"
)

// podWorker takes one pod from its first Prepare to its deletion.
type podWorker struct {
	*Kubelet
	// pod is the newest known object. wanted ends when the pod is deleted.
	pod       atomic.Pointer[corev1.Pod]
	wanted    context.Context
	terminate context.CancelFunc

	phase corev1.PodPhase
	// containers starts with the init containers.
	containers []*container
	// used has the pod's claims by their entry in the pod's spec.
	used    map[string]*claim
	sandbox *Sandbox
	// nriSandbox describes sandbox. stopped is the previous one, until its removal.
	nriSandbox, stopped *api.PodSandbox
}

func newPodWorker(ctx context.Context, k *Kubelet, pod *corev1.Pod) *podWorker {
	w := &podWorker{Kubelet: k, phase: pod.Status.Phase, containers: containersOf(pod), used: map[string]*claim{}}
	w.wanted, w.terminate = context.WithCancel(ctx)
	return w
}

func (w *podWorker) run(ctx context.Context) {
	for w.wanted.Err() == nil && w.observe(ctx) {
		delay := tick
		if !w.start(w.wanted) {
			delay = retryDelay
		}
		w.observe(ctx)
		concurrency.Sleep(w.wanted, delay)
	}
	w.stopSandbox(ctx)
	for w.report(ctx); !w.unprepare(ctx) && concurrency.Sleep(ctx, retryDelay); {
		w.report(ctx)
	}
	w.removeStoppedSandbox(ctx)
	for concurrency.Sleep(w.wanted, tick) {
		w.report(ctx)
	}
	pod := w.pod.Load()
	_ = os.RemoveAll(filepath.Join(w.Root, "pods", string(pod.UID))) // No later pod has this directory.
	for ok := true; ok; ok = concurrency.Sleep(ctx, retryDelay) {
		err := w.Client.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, metav1.DeleteOptions{
			GracePeriodSeconds: new(int64(0)), Preconditions: &metav1.Preconditions{UID: &pod.UID},
		})
		if err == nil || apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
			return
		}
	}
}

// observe handles and reports the processes that have exited. It returns false if the pod has finished.
func (w *podWorker) observe(ctx context.Context) bool {
	if w.sandbox != nil && w.sandbox.Holder.Alive.Err() != nil {
		w.stopSandbox(ctx)
	}
	w.reapContainers()
	if !isFinal(w.phase) {
		w.phase = w.phaseOfContainers()
	}
	w.report(ctx)
	return !isFinal(w.phase)
}

// start starts the sandbox and the containers that should run and do not.
func (w *podWorker) start(ctx context.Context) (ok bool) {
	if w.sandbox == nil {
		if err := w.prepare(ctx); err != nil {
			w.warn(ctx, "FailedPrepareDynamicResources",
				"Failed to prepare dynamic resources: prepare dynamic resources: ", err)
			return false
		}
		if err := w.runSandbox(ctx); err != nil {
			w.stopSandbox(context.WithoutCancel(ctx))
			w.warn(ctx, "FailedCreatePodSandBox",
				"Failed to create pod sandbox: rpc error: code = Unknown desc = ", err)
			return false
		}
		w.resetContainers()
		w.report(ctx)
	}
	return w.startContainers(ctx)
}

func (w *podWorker) runSandbox(ctx context.Context) error {
	pod := w.pod.Load()
	cloneflags := uintptr(syscall.CLONE_NEWNET)
	if pod.Spec.HostNetwork {
		cloneflags = 0
	}
	holder, err := StartIdle(cloneflags)
	if err != nil {
		return fmt.Errorf("failed to start sandbox: %w", err)
	}
	w.sandbox = &Sandbox{ID: string(uuid.NewUUID()), Pod: pod, Holder: holder}
	if err := w.Runtime.Connect(ctx, w.sandbox); err != nil {
		return fmt.Errorf("failed to setup network for sandbox %q: %w", w.sandbox.ID, err)
	}
	w.nriSandbox = &api.PodSandbox{
		Id: w.sandbox.ID, Name: pod.Name, Namespace: pod.Namespace, Uid: string(pod.UID), Labels: pod.Labels,
		Annotations:    map[string]string{"kubernetes.io/config.source": "api"},
		RuntimeHandler: ptr.Deref(pod.Spec.RuntimeClassName, ""), Linux: &api.LinuxPodSandbox{},
	}
	maps.Copy(w.nriSandbox.Annotations, pod.Annotations)
	if !pod.Spec.HostNetwork {
		w.nriSandbox.Linux.Namespaces = []*api.LinuxNamespace{{Type: "network", Path: w.sandbox.NetNS}}
	}
	defer w.NRI.BlockPluginSync().Unblock()
	w.Running.Store(w.nriSandbox, true)
	if err := w.NRI.RunPodSandbox(ctx, &api.RunPodSandboxRequest{Pod: w.nriSandbox}); err != nil {
		return fmt.Errorf("NRI RunPodSandbox failed: %w", err)
	}
	return nil
}

// stopSandbox has containerd's order: the containers, NRI, and then CNI.
func (w *podWorker) stopSandbox(ctx context.Context) {
	pod := w.pod.Load()
	grace := cmp.Or(pod.DeletionGracePeriodSeconds, pod.Spec.TerminationGracePeriodSeconds)
	w.stopContainers(ctx, time.Duration(*grace)*time.Second)
	if w.nriSandbox != nil {
		w.removeStoppedSandbox(ctx)
		block := w.NRI.BlockPluginSync()
		w.Running.Delete(w.nriSandbox)
		_ = w.NRI.StopPodSandbox(ctx, &api.StopPodSandboxRequest{Pod: w.nriSandbox}) // The agent never refuses.
		block.Unblock()
		w.stopped = w.nriSandbox
		w.nriSandbox = nil
	}
	if w.sandbox != nil {
		w.Runtime.Disconnect(ctx, w.sandbox)
		w.sandbox.Holder.kill()
		w.sandbox = nil
	}
}

// removeStoppedSandbox stands for kubelet's garbage collection, which comes after Unprepare.
func (w *podWorker) removeStoppedSandbox(ctx context.Context) {
	if w.stopped != nil {
		_ = w.NRI.RemovePodSandbox(ctx, &api.RemovePodSandboxRequest{Pod: w.stopped}) // The agent never refuses.
		w.stopped = nil
	}
}
