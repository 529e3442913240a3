// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package podexec runs commands in containers through the API server.
package podexec

import (
	"bytes"
	"context"
	"fmt"
	"net/http"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/remotecommand"
)

// Container is a container of a running pod, with the client that reaches it.
type Container struct {
	Config               *rest.Config
	Kube                 kubernetes.Interface
	Namespace, Pod, Name string
}

// Executor prepares a command whose caller reads both stdout and stderr.
func (c Container) Executor(command []string, hasStdin bool) (remotecommand.Executor, error) {
	url := c.Kube.CoreV1().RESTClient().Get().Namespace(c.Namespace).Resource("pods").Name(c.Pod).SubResource("exec").
		VersionedParams(&corev1.PodExecOptions{
			Container: c.Name, Command: command, Stdin: hasStdin, Stdout: true, Stderr: true,
		}, scheme.ParameterCodec).URL()
	return remotecommand.NewWebSocketExecutor(c.Config, http.MethodGet, url.String())
}

// Output runs a command and returns its stdout, also if the command fails. The error then includes stderr.
func (c Container) Output(ctx context.Context, command []string) ([]byte, error) {
	executor, err := c.Executor(command, false)
	if err != nil {
		return nil, err
	}
	var stdout, stderr bytes.Buffer
	switch err := executor.StreamWithContext(ctx, remotecommand.StreamOptions{Stdout: &stdout, Stderr: &stderr}); {
	case ctx.Err() != nil: // The buffers may still be in use.
		return nil, ctx.Err()
	case err != nil:
		return stdout.Bytes(), fmt.Errorf("%w %s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	return stdout.Bytes(), nil
}
