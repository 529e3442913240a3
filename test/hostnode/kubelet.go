// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostnode

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/nri/pkg/adaptation"
	oci "github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/cilium/networkdriver/pkg/concurrency"
)

const tick, retryDelay, heartbeat = 300 * time.Millisecond, 2 * time.Second, 15 * time.Second

// Kubelet models kubelet 1.37 and containerd with crun, including the wording of their errors. It ignores a failed API
// request, because its next round repeats the request.
type Kubelet struct {
	Client        kubernetes.Interface
	Node, Address string
	// Root is kubelet's directory, and CDIDir has the CDI specs.
	Root, CDIDir string
	Runtime      Runtime
	// NRI must be served for Running.
	NRI     *adaptation.Adaptation
	Running sync.Map
	// Paused keeps the model from seeing changes of pods.
	Paused atomic.Bool

	driver atomic.Pointer[driver]
	// claims maps a claim's UID to its *claim.
	claims sync.Map
}

// Runtime connects sandboxes and starts containers.
type Runtime interface {
	// Connect sets the sandbox's IPs and, unless the pod has hostNetwork, its NetNS.
	Connect(context.Context, *Sandbox) error
	// Disconnect undoes Connect, even one that has failed.
	Disconnect(context.Context, *Sandbox)
	// Start starts a container that the agent and the hooks have admitted. edits has its CDI and NRI edits.
	Start(ctx context.Context, s *Sandbox, c Container, edits *oci.Spec) (*Process, error)
}

// Sandbox is a pod's sandbox. The model replaces it when its holder exits.
type Sandbox struct {
	ID  string
	Pod *corev1.Pod
	// Holder is in the pod's network namespace, and NetNS is the path of that namespace for the agent.
	Holder *Process
	NetNS  string
	IPs    []string
}

// Container is one run of a pod's container.
type Container struct {
	corev1.Container
	ID           string
	RestartCount int32
}

// Run keeps the node Ready and runs its pods, until the context ends.
func (k *Kubelet) Run(ctx context.Context) {
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { KeepReady(ctx, k.Client, k.Node) })
	for workers := map[kubetypes.UID]*podWorker{}; concurrency.Sleep(ctx, tick); {
		pods, err := k.Client.CoreV1().Pods("").List(ctx,
			metav1.ListOptions{FieldSelector: "spec.nodeName=" + k.Node, ResourceVersion: "0"})
		if err != nil || k.Paused.Load() {
			continue
		}
		listed := map[kubetypes.UID]*podWorker{}
		for _, pod := range pods.Items {
			w, known := workers[pod.UID]
			if !known {
				w = newPodWorker(ctx, k, &pod)
			}
			listed[pod.UID] = w
			w.pod.Store(&pod)
			if pod.DeletionTimestamp != nil {
				w.terminate()
			}
			if !known {
				background.Go(func() { w.run(ctx) })
			}
		}
		for uid, w := range workers {
			if listed[uid] == nil {
				w.terminate()
			}
		}
		workers = listed
	}
}

// KeepReady sends a node's heartbeats until the context ends.
func KeepReady(ctx context.Context, client kubernetes.Interface, node string) {
	const patch = `{"status":{"conditions":[` +
		`{"type":"Ready","status":"True","reason":"KubeletReady","message":null,"lastHeartbeatTime":%q}]}}`
	for delay := time.Duration(0); concurrency.Sleep(ctx, delay); {
		delay = heartbeat
		now := time.Now().Format(time.RFC3339)
		if _, err := client.CoreV1().Nodes().PatchStatus(ctx, node, fmt.Appendf(nil, patch, now)); err != nil {
			delay = retryDelay
		}
	}
}
