// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package diagnosis

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/nri/pkg/api"
	oci "github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"
	"k8s.io/utils/ptr"
	"tags.cncf.io/container-device-interface/pkg/cdi"

	"github.com/cilium/networkdriver/internal/testsupport/testenv"
	"github.com/cilium/networkdriver/internal/util/pause"
)

// This file models kubelet 1.37 and a runtime with crun, including the wording of their errors. It ignores a failed
// API request, because its next round repeats the request.

const prepareTimeout, retryDelay, heartbeat = 45 * time.Second, 2 * time.Second, 15 * time.Second

// runKubelet starts a worker for each pod of the node, until the test ends.
func (n *node) runKubelet() {
	var workers sync.WaitGroup
	defer workers.Wait()
	ctx, interrupt := n.t.Context(), map[kubetypes.UID]context.CancelFunc{}
	for reported := (time.Time{}); pause.For(ctx, tick); {
		if time.Since(reported) > heartbeat {
			reported = time.Now()
			for _, name := range []string{n.name, n.name + "-b"} { // Some rows add a second node, which runs no pod.
				_, _ = n.kube.CoreV1().Nodes().PatchStatus(ctx, name, fmt.Appendf(nil,
					`{"status":{"conditions":[{"type":"Ready","status":"True","lastHeartbeatTime":%q}]}}`,
					reported.Format(time.RFC3339)))
			}
		}
		pods, err := n.kube.CoreV1().Pods("").List(ctx,
			metav1.ListOptions{FieldSelector: "spec.nodeName=" + n.name, ResourceVersion: "0"})
		for i := 0; err == nil && !n.paused.Load() && i < len(pods.Items); i++ {
			pod := &pods.Items[i]
			if interrupt[pod.UID] == nil {
				alive, cancel := context.WithCancel(ctx)
				interrupt[pod.UID] = cancel
				workers.Go(func() { (&podWorker{node: n, pod: pod}).run(alive) })
			}
			if pod.DeletionTimestamp != nil {
				interrupt[pod.UID]()
			}
		}
	}
}

type podWorker struct {
	*node
	pod     *corev1.Pod
	claims  []*resourceapi.ResourceClaim
	devices []string
	sandbox *api.PodSandbox
	// holder keeps the sandbox's network namespace. Unlike a mount, its path podNetNS also works for the agent.
	holder   *exec.Cmd
	podNetNS string
}

func (w *podWorker) run(alive context.Context) {
	for running := false; alive.Err() == nil; pause.For(alive, retryDelay) {
		if w.restart.Swap(false) {
			w.stopSandbox()
			running = false
		}
		running = running || w.start(alive)
	}
	ctx := w.t.Context()
	for w.stopSandbox(); ctx.Err() == nil && !w.unprepare(ctx); {
		pause.For(ctx, retryDelay)
	}
	_ = w.kube.CoreV1().Pods(w.pod.Namespace).Delete(ctx, w.pod.Name, *metav1.NewDeleteOptions(0))
}

func (w *podWorker) start(ctx context.Context) (running bool) {
	pods := w.kube.CoreV1().Pods(w.pod.Namespace)
	if pod, err := pods.Get(ctx, w.pod.Name, metav1.GetOptions{}); err == nil {
		w.pod = pod
	}
	if w.sandbox == nil {
		if err := w.prepare(ctx); err != nil {
			w.warn(ctx, "FailedPrepareDynamicResources", "Failed to prepare dynamic resources: prepare dynamic resources: ", err)
			return false
		}
		if err := w.runSandbox(ctx); err != nil {
			w.stopSandbox()
			w.warn(ctx, "FailedCreatePodSandBox",
				"Failed to create pod sandbox: rpc error: code = Unknown desc = NRI RunPodSandbox failed: ", err)
			return false
		}
	}
	phase, state := corev1.PodRunning, `{"running":{}}`
	refusal := w.createContainer(ctx)
	if refusal != nil {
		phase, state = w.pod.Status.Phase, fmt.Sprintf(`{"waiting":{"reason":"CreateContainerError","message":%q}}`, refusal)
	}
	_, err := pods.Patch(ctx, w.pod.Name, kubetypes.StrategicMergePatchType,
		fmt.Appendf(nil, `{"status":{"phase":%q,"podIP":"10.244.0.2","containerStatuses":[{"name":"app","state":%s}],`+
			`"conditions":[{"type":"PodReadyToStartContainers","status":"True"}]}}`, phase, state),
		metav1.PatchOptions{}, "status")
	return refusal == nil && err == nil
}

func (w *podWorker) warn(ctx context.Context, reason, prefix string, cause error) {
	_, _ = w.kube.CoreV1().Events(w.pod.Namespace).Create(ctx, &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{GenerateName: w.pod.Name},
		InvolvedObject: corev1.ObjectReference{Kind: "Pod", Namespace: w.pod.Namespace, Name: w.pod.Name, UID: w.pod.UID},
		Type:           corev1.EventTypeWarning, Reason: reason, Message: prefix + cause.Error(),
		Source: corev1.EventSource{Component: "kubelet"}, LastTimestamp: metav1.Now(),
	}, metav1.CreateOptions{})
}

func (w *podWorker) prepare(ctx context.Context) error {
	var names []string
	for _, entry := range w.pod.Spec.ResourceClaims {
		name, _, err := resourceclaim.Name(w.pod, &entry)
		if err != nil {
			return err
		}
		names = append(names, *name)
	}
	if s := w.pod.Status.ExtendedResourceClaimStatus; s != nil {
		names = append(names, s.ResourceClaimName)
	}
	w.claims, w.devices = nil, nil
	for _, name := range names {
		claim, err := w.kube.ResourceV1().ResourceClaims(w.pod.Namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil || len(claim.Status.ReservedFor) == 0 {
			return errors.Join(err, fmt.Errorf("pod %s is not allowed to use ResourceClaim %s", w.pod.Name, name))
		}
		w.claims = append(w.claims, claim)
		devices, err := w.prepareClaim(ctx, claim)
		if err != nil {
			return err
		}
		w.devices = append(w.devices, devices...)
	}
	return nil
}

func reference(claim *resourceapi.ResourceClaim) []*drapb.Claim {
	return []*drapb.Claim{{Namespace: claim.Namespace, Name: claim.Name, Uid: string(claim.UID)}}
}

func (n *node) prepareClaim(ctx context.Context, claim *resourceapi.ResourceClaim) (devices []string, _ error) {
	if known, ok := n.prepared.Load(claim.UID); ok {
		return known.([]string), nil
	}
	plugin := n.plugin.Load()
	if plugin == nil {
		return nil, errors.New("DRA driver networkdriver.cilium.io is not registered")
	}
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	answer, err := (*plugin).NodePrepareResources(ctx, &drapb.NodePrepareResourcesRequest{Claims: reference(claim)})
	if err != nil {
		return nil, fmt.Errorf("NodePrepareResources: %w", err)
	}
	result := answer.Claims[string(claim.UID)]
	if result.Error != "" {
		return nil, fmt.Errorf("NodePrepareResources failed for ResourceClaim %s: %s", claim.Name, result.Error)
	}
	for _, d := range result.Devices {
		devices = append(devices, d.CdiDeviceIds...)
	}
	n.prepared.Store(claim.UID, devices)
	return devices, nil
}

// unprepare leaves a named claim prepared, because in every row another pod waits for it.
func (w *podWorker) unprepare(ctx context.Context) (done bool) {
	plugin := w.plugin.Load()
	w.claims = slices.DeleteFunc(w.claims, func(claim *resourceapi.ResourceClaim) bool {
		if isNamed := len(claim.OwnerReferences) == 0; isNamed || plugin == nil {
			return isNamed
		}
		answer, err := (*plugin).NodeUnprepareResources(ctx, &drapb.NodeUnprepareResourcesRequest{Claims: reference(claim)})
		return err == nil && answer.Claims[string(claim.UID)].GetError() == ""
	})
	return len(w.claims) == 0
}

func (w *podWorker) runSandbox(ctx context.Context) error {
	w.sandbox = &api.PodSandbox{
		Id: string(uuid.NewUUID()), Name: w.pod.Name, Namespace: w.pod.Namespace, Uid: string(w.pod.UID),
		Annotations:    map[string]string{"kubernetes.io/config.source": "api"},
		RuntimeHandler: ptr.Deref(w.pod.Spec.RuntimeClassName, ""), Linux: &api.LinuxPodSandbox{},
	}
	if !w.pod.Spec.HostNetwork {
		if err := w.createNetNS(); err != nil {
			return err
		}
		w.sandbox.Linux.Namespaces = []*api.LinuxNamespace{{Type: "network", Path: w.podNetNS}}
	}
	defer w.runtime.BlockPluginSync().Unblock()
	w.sandboxes.Store(w.sandbox, true)
	return w.runtime.RunPodSandbox(ctx, &api.RunPodSandboxRequest{Pod: w.sandbox})
}

// createNetNS creates the sandbox's network namespace, with the interfaces of a primary CNI plugin.
func (w *podWorker) createNetNS() error {
	holder := exec.Command("cat") // It ends with the test's process, which has the other end of its input.
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	_, err := holder.StdinPipe()
	if err := errors.Join(err, holder.Start()); err != nil {
		return err
	}
	w.holder, w.podNetNS = holder, fmt.Sprintf("/proc/%d/ns/net", holder.Process.Pid)
	return testenv.Command(w.t, w.podNetNS, "sh", "-ec", "ip link add name eth0 up type veth peer name tunl9; "+
		"ip link set tunl9 up; ip address add 10.244.0.2/24 dev eth0; ip route add default via 10.244.0.1").Run()
}

func (w *podWorker) stopSandbox() {
	if w.sandbox != nil {
		w.sandboxes.Delete(w.sandbox)
		_ = w.runtime.StopPodSandbox(w.t.Context(), &api.StopPodSandboxRequest{Pod: w.sandbox}) // The agent never refuses.
		w.sandbox = nil
	}
	if w.holder != nil {
		_, _ = w.holder.Process.Kill(), w.holder.Wait()
		w.holder = nil
	}
}

// createContainer resolves the CDI devices, asks the agent, and runs the hooks.
func (w *podWorker) createContainer(ctx context.Context) error {
	spec := &oci.Spec{Process: &oci.Process{}, Hooks: &oci.Hooks{}}
	if wants := w.pod.Spec.Containers[0].Resources; len(wants.Claims)+len(wants.Limits) > 0 {
		specs, err := cdi.NewCache(cdi.WithAutoRefresh(false), cdi.WithSpecDirs(w.path("cdi")))
		if err == nil {
			_, err = specs.InjectDevices(spec, w.devices...)
		}
		if err != nil {
			return fmt.Errorf("CDI device injection failed: %w", err)
		}
	}
	container := &api.Container{Id: string(uuid.NewUUID()), Name: "app", PodSandboxId: w.sandbox.Id, Env: spec.Process.Env}
	_, err := w.runtime.CreateContainer(ctx, &api.CreateContainerRequest{Pod: w.sandbox, Container: container})
	if err != nil {
		return fmt.Errorf("failed to get NRI adjustment for container: %w", err)
	}
	for _, hook := range spec.Hooks.CreateRuntime {
		args := append([]string{"sh", "-c", `echo "{\"pid\":$$}" | "$0" "$@"`, hook.Path}, hook.Args[1:]...)
		if cmd := testenv.Command(w.t, w.podNetNS, args...); cmd.Run() != nil {
			return fmt.Errorf("error executing hook `%s` (exit code: %d)", hook.Path, cmd.ProcessState.ExitCode())
		}
	}
	return nil
}
