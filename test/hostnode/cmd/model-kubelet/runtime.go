// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	oci "github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/test/hostnode"
)

const taskDir = "/run/containerd/io.containerd.runtime.v2.task/k8s.io"

// runtime implements [hostnode.Runtime].
type runtime struct {
	*hostnode.Kubelet
	dns    string
	images images
}

// Start returns once the container's own program runs, so that a test that sees the container can enter it.
func (r *runtime) Start(ctx context.Context, s *hostnode.Sandbox, c hostnode.Container, edits *oci.Spec,
) (*hostnode.Process, error) {
	spec, err := r.describe(ctx, s, c, edits)
	if err != nil {
		return nil, err
	}
	logDir := fmt.Sprintf("/var/log/pods/%s_%s_%s/%s", s.Pod.Namespace, s.Pod.Name, s.Pod.UID, c.Name)
	if err := os.MkdirAll(logDir, 0o755); err != nil {
		return nil, err
	}
	output, err := os.Create(fmt.Sprintf("%s/%d.log", logDir, c.RestartCount))
	if err != nil {
		return nil, err
	}
	defer output.Close()
	failure, failureWriter, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer failure.Close()
	cloneflags := uintptr(syscall.CLONE_NEWNS | syscall.CLONE_NEWUTS)
	if !s.Pod.Spec.HostPID {
		cloneflags |= syscall.CLONE_NEWPID
	}
	encoded, _ := json.Marshal(spec) // It has only strings.
	p, err := hostnode.StartProcess(&exec.Cmd{
		Path: "/proc/self/exe", Args: []string{containerInit, string(encoded)}, Env: spec.env,
		Stdout: output, Stderr: output, ExtraFiles: []*os.File{failureWriter},
	}, cloneflags)
	if err := errors.Join(err, failureWriter.Close()); err != nil {
		return nil, err
	}
	if message, _ := io.ReadAll(failure); len(message) > 0 {
		return nil, fmt.Errorf("start the container: %s", message)
	}
	if c.ReadinessProbe != nil {
		go probeReadiness(s, c, p, spec.env)
	}
	return p, publishPID(c.ID, p)
}

func (r *runtime) describe(ctx context.Context, s *hostnode.Sandbox, c hostnode.Container, edits *oci.Spec,
) (*containerSpec, error) {
	image, err := r.images.get(c.Image)
	if err != nil {
		return nil, err
	}
	spec := &containerSpec{
		Image: image.layers, NetNS: s.NetNS, Hostname: cmp.Or(s.Pod.Spec.Hostname, s.Pod.Name), Mounts: edits.Mounts,
		ResolvConf: fmt.Sprintf("nameserver %s\nsearch %s.svc.cluster.local svc.cluster.local cluster.local\n"+
			"options ndots:5\n", r.dns, s.Pod.Namespace),
		Args: slices.Concat(c.Command, c.Args),
		env:  append(image.Config.Env, "KUBERNETES_SERVICE_HOST=10.96.0.1", "KUBERNETES_SERVICE_PORT=443"),
	}
	if len(spec.Args) == 0 {
		spec.Args = image.Config.Cmd
	}
	if len(c.Command) == 0 {
		spec.Args = slices.Concat(image.Config.Entrypoint, spec.Args)
	}
	for _, v := range c.Env {
		if v.ValueFrom != nil {
			v.Value, err = r.valueFrom(ctx, s.Pod, v.ValueFrom)
			if err != nil {
				return nil, fmt.Errorf("variable %s: %w", v.Name, err)
			}
		}
		spec.env = append(spec.env, v.Name+"="+v.Value)
		for i, arg := range spec.Args {
			spec.Args[i] = strings.ReplaceAll(arg, "$("+v.Name+")", v.Value)
		}
	}
	spec.env = append(spec.env, edits.Process.Env...)
	for _, m := range c.VolumeMounts {
		i := slices.IndexFunc(s.Pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name })
		source, err := r.volume(ctx, s.Pod, s.Pod.Spec.Volumes[i])
		if err != nil {
			return nil, fmt.Errorf("volume %s: %w", m.Name, err)
		}
		spec.Mounts = append(spec.Mounts, oci.Mount{Source: source, Destination: m.MountPath})
	}
	return spec, nil
}

// publishPID keeps the file of containerd in which tests find a process, until the process exits.
func publishPID(id string, p *hostnode.Process) error {
	dir := filepath.Join(taskDir, id)
	err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(dir+"/init.pid", []byte(strconv.Itoa(p.PID)), 0o644))
	context.AfterFunc(p.Alive, func() { _ = os.RemoveAll(dir) })
	return err
}
