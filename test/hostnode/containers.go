// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostnode

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/nri/pkg/api"
	oci "github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/uuid"
	"tags.cncf.io/container-device-interface/pkg/cdi"
)

type container struct {
	spec   corev1.Container
	isInit bool
	policy corev1.RestartPolicy
	status corev1.ContainerStatus
	// process and nri are set while the container runs.
	process *Process
	nri     *api.Container
	started time.Time
}

// containersOf continues from the pod's status, in which a running container is one from before a reboot.
func containersOf(pod *corev1.Pod) (all []*container) {
	known := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	for i, spec := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		c := &container{spec: spec, isInit: i < len(pod.Spec.InitContainers), policy: pod.Spec.RestartPolicy}
		c.status = corev1.ContainerStatus{Name: spec.Name, Image: spec.Image}
		c.setWaiting("ContainerCreating", "")
		if i < len(known) {
			c.status = known[i]
		}
		if c.status.State.Running != nil {
			c.setTerminated(255)
		}
		all = append(all, c)
	}
	return all
}

// isDone reports whether the container has exited and does not restart.
func (c *container) isDone() bool {
	exited := c.status.State.Terminated
	return exited != nil && (c.policy == corev1.RestartPolicyNever ||
		exited.ExitCode == 0 && (c.isInit || c.policy == corev1.RestartPolicyOnFailure))
}

// resetContainers makes the init containers run again in a new sandbox.
func (w *podWorker) resetContainers() {
	for _, c := range w.containers {
		if c.isInit && c.policy != corev1.RestartPolicyNever {
			c.setWaiting("PodInitializing", "")
		}
	}
}

func (w *podWorker) startContainers(ctx context.Context) (ok bool) {
	ok = true
	for _, c := range w.containers {
		// The delay keeps a container that crashes at its start from using up the machine's CPU time.
		if c.process == nil && !c.isDone() && time.Since(c.started) > retryDelay {
			if err := w.startContainer(ctx, c); err != nil {
				c.setWaiting("CreateContainerError", err.Error())
				w.warn(ctx, "Failed", "Error: ", err)
				ok = false
			}
		}
		if c.isInit && !c.isDone() {
			break
		}
	}
	return ok
}

// startContainer resolves the CDI devices, asks the agent, runs the hooks, and starts the process.
func (w *podWorker) startContainer(ctx context.Context, c *container) error {
	edits := &oci.Spec{Process: &oci.Process{}, Hooks: &oci.Hooks{}}
	specs, err := cdi.NewCache(cdi.WithAutoRefresh(false), cdi.WithSpecDirs(w.CDIDir))
	if err == nil {
		_, err = specs.InjectDevices(edits, w.cdiDevices(c)...)
	}
	if err != nil {
		return fmt.Errorf("CDI device injection failed: %w", err)
	}
	run := Container{Container: c.spec, ID: string(uuid.NewUUID()), RestartCount: c.status.RestartCount}
	if c.status.ContainerID != "" {
		run.RestartCount++
	}
	nri := &api.Container{Id: run.ID, Name: run.Name, PodSandboxId: w.sandbox.ID, Env: edits.Process.Env}
	answer, err := w.NRI.CreateContainer(ctx, &api.CreateContainerRequest{Pod: w.nriSandbox, Container: nri})
	if err != nil {
		return fmt.Errorf("failed to get NRI adjustment for container: %w", err)
	}
	for _, variable := range answer.GetAdjust().GetEnv() {
		edits.Process.Env = append(edits.Process.Env, variable.ToOCI())
	}
	for _, hook := range answer.GetAdjust().GetHooks().GetCreateRuntime() {
		edits.Hooks.CreateRuntime = append(edits.Hooks.CreateRuntime, hook.ToOCI())
	}
	for _, hook := range edits.Hooks.CreateRuntime {
		cmd := exec.CommandContext(ctx, hook.Path, hook.Args[1:]...)
		cmd.Stdin = strings.NewReader(fmt.Sprintf(`{"pid":%d,"annotations":{"io.kubernetes.cri.sandbox-id":%q}}`,
			w.sandbox.Holder.PID, w.sandbox.ID))
		if cmd.Run() != nil {
			return fmt.Errorf("error executing hook `%s` (exit code: %d)", hook.Path, cmd.ProcessState.ExitCode())
		}
	}
	c.process, err = w.Runtime.Start(ctx, w.sandbox, run, edits)
	if err != nil {
		return err
	}
	c.nri = nri
	c.started = time.Now()
	nri.State = api.ContainerState_CONTAINER_RUNNING
	w.Running.Store(nri, true)
	c.status.ContainerID = "containerd://" + run.ID
	c.status.RestartCount = run.RestartCount
	c.setState(corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: now()}})
	return nil
}

func (w *podWorker) stopContainers(ctx context.Context, grace time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	running := slices.DeleteFunc(slices.Clone(w.containers), func(c *container) bool { return c.process == nil })
	for _, c := range running {
		c.process.signal(syscall.SIGTERM)
	}
	for _, c := range running {
		select {
		case <-c.process.Alive.Done():
		case <-ctx.Done():
			c.process.kill()
		}
	}
	w.reapContainers()
}

func (w *podWorker) reapContainers() {
	for _, c := range w.containers {
		if c.process != nil && c.process.Alive.Err() != nil {
			c.setTerminated(c.process.exitCode)
			w.Running.Delete(c.nri)
			c.process = nil
			c.nri = nil
		}
	}
}
