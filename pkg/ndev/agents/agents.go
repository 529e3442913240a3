// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package agents finds the driver's agents, whether they run alone or inside Cilium, and runs their debug program
// through the API server's exec.
package agents

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/remotecommand"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/client/hostapi"
	"github.com/cilium/networkdriver/pkg/k8s/pods/podexec"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/traffic"
)

const (
	// Selector has the labels of the driver's own agents, and CiliumSelector those of Cilium's.
	Selector       = "app.kubernetes.io/name=cilium-network-driver,app.kubernetes.io/component=agent"
	CiliumSelector = "k8s-app=cilium"
	// InsideAnnotation is on Cilium's pods and their template while the driver runs inside them.
	InsideAnnotation = "networkdriver.cilium.io/config-checksum"
	// DebugCommand is the debug program in the driver's own image.
	DebugCommand = "cilium-dbg"

	container = "cilium-agent"
)

// Cluster reaches the agents with the caller's permissions.
type Cluster struct {
	Config *rest.Config
	Kube   kubernetes.Interface
	// Namespace is that of the agents. If it is empty, all namespaces are searched.
	Namespace string
}

// Agent is the running agent of a node.
type Agent struct {
	pod     podexec.Container
	program string
}

// ErrNoAgent is part of the error for a node without a running agent.
var ErrNoAgent = errors.New("no running agent")

func needsExec(err error) error {
	return problem.Errorf("this command runs in the node's agent, so you need the right to exec into its pod: %w", err).
		Fix("get list on pods, and create and get on pods/exec, in the agents' namespace, and pass that as --agent-namespace")
}

// ByNode has the running pods that look like agents.
type ByNode map[string][]Agent

// List finds the agents of one node, or of all nodes if its name is empty.
func (c Cluster) List(ctx context.Context, node string) (ByNode, error) {
	found := ByNode{}
	onNode := ""
	if node != "" {
		onNode = "spec.nodeName=" + node
	}
	for selector, program := range map[string]string{Selector: DebugCommand, CiliumSelector: hostapi.DebugCommand} {
		pods, err := c.Kube.CoreV1().Pods(c.Namespace).List(ctx,
			metav1.ListOptions{LabelSelector: selector, FieldSelector: onNode})
		if apierrors.IsForbidden(err) {
			return nil, needsExec(err)
		} else if err != nil {
			return nil, fmt.Errorf("list the agents: %w", err)
		}
		for _, pod := range pods.Items {
			// A tenant can give a pod the same labels, but not the node's network.
			if pod.Spec.HostNetwork && pod.Status.Phase == corev1.PodRunning && pod.DeletionTimestamp == nil &&
				(selector == Selector || metav1.HasAnnotation(pod.ObjectMeta, InsideAnnotation)) {
				in := podexec.Container{Config: c.Config, Kube: c.Kube, Namespace: pod.Namespace, Pod: pod.Name,
					Name: container}
				name := cmp.Or(node, pod.Spec.NodeName)
				found[name] = append(found[name], Agent{in, program})
			}
		}
	}
	return found, nil
}

// Of returns the one agent of a node.
func (all ByNode) Of(node string) (Agent, error) {
	switch len(all[node]) {
	case 0:
		return Agent{}, problem.Errorf("node %s has %w", node, ErrNoAgent).
			Fix("check it with kubectl describe ndnc %s", node)
	case 1:
		return all[node][0], nil
	}
	return Agent{}, problem.Errorf("%d pods on node %s have the labels of an agent", len(all[node]), node).
		Fix("pass --agent-namespace, or wait for the end of the agents' update")
}

// Report runs a command below "networkdriver" in the debug program, and decodes its output. A command that has printed
// its report has succeeded, because its exit status only repeats the report.
func (a Agent) Report(ctx context.Context, report any, args ...string) error {
	stdout, err := a.pod.Output(ctx, append([]string{a.program, "networkdriver", "--output", "json"}, args...))
	switch invalid := json.Unmarshal(stdout, report); {
	case invalid == nil:
		return nil
	case err != nil:
		return a.explain(err, "")
	}
	return fmt.Errorf("%s in pod %s/%s printed %.100q; use the plugin of the agent's release",
		a.program, a.pod.Namespace, a.pod.Pod, stdout)
}

// Tap passes the batches of a node's stream to visit, up to the last one, an error, or the end of the context.
func (c Cluster) Tap(ctx context.Context, node string, request traffic.Request, visit func(traffic.Batch) error) error {
	all, err := c.List(ctx, node)
	if err != nil {
		return err
	}
	a, err := all.Of(node)
	if err != nil {
		return err
	}
	argument, err := json.Marshal(request)
	if err != nil {
		return err
	}
	executor, err := a.pod.Executor([]string{a.program, "networkdriver", "tap", string(argument)}, true)
	if err != nil {
		return err
	}
	// The executor would log the end of a stream that the caller has stopped as three errors.
	ctx, cancel := context.WithCancel(logr.NewContext(ctx, logr.Discard()))
	defer cancel()
	stream, stdout := io.Pipe()
	defer stream.Close()
	go func() {
		var stderr bytes.Buffer
		err := executor.StreamWithContext(ctx, remotecommand.StreamOptions{Stdin: heartbeats{ctx}, Stdout: stdout, Stderr: &stderr})
		if ctx.Err() != nil { // The buffer may still be in use.
			err = ctx.Err()
		} else if err != nil {
			err = a.explain(err, stderr.String())
		}
		stdout.CloseWithError(err)
	}()
	err = traffic.Read(stream, visit)
	if errors.Is(err, traffic.ErrCutOff) {
		return fmt.Errorf("pod %s/%s: %w", a.pod.Namespace, a.pod.Pod, err)
	}
	return err
}

func (a Agent) explain(err error, stderr string) error {
	stderr = strings.TrimPrefix(strings.TrimSpace(stderr), "Error: ")
	switch {
	case strings.Contains(stderr, `unknown command "tap"`):
		return problem.Errorf("the agent in pod %s/%s is too old to capture", a.pod.Namespace, a.pod.Pod).
			Fix("upgrade the driver")
	case stderr != "":
		return errors.New(stderr)
	case strings.Contains(strings.ToLower(err.Error()), "forbidden"): // A failed upgrade keeps only the status' text.
		return needsExec(err)
	}
	return fmt.Errorf("run %s in pod %s/%s: %w", a.program, a.pod.Namespace, a.pod.Pod, err)
}

// heartbeats is the standard input that tells the debug program that its client is still there.
type heartbeats struct{ ctx context.Context }

func (h heartbeats) Read(p []byte) (int, error) {
	if !concurrency.Sleep(h.ctx, traffic.HeartbeatInterval) {
		return 0, io.EOF
	}
	return copy(p, "\n"), nil
}
