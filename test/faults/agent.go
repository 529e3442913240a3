// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/debugapi"
	"github.com/cilium/networkdriver/test/deploy"
)

const (
	crashDir = crashpoint.Dir
	// agentLabels select the agents' pods.
	agentLabels = "app.kubernetes.io/name=cilium-network-driver,app.kubernetes.io/component=agent"
	system      = metav1.NamespaceSystem
)

// asDaemon installs the driver with the agent as a plain process on each node.
func asDaemon(ctx context.Context, c *deploy.Cluster, o options) error {
	return c.Install(ctx, o.programs)
}

// fewProbes is a patch that keeps only the liveness probe, the one probe that can restart the agent. Each probe starts
// a process in the container, and together they use a third of an emulated node's CPU.
const fewProbes = `{"spec": {"template": {"spec": {"containers": [{"name": "cilium-agent", "startupProbe": null, "readinessProbe": null,
"livenessProbe": {"initialDelaySeconds": 60}}]}}}}`

// asPod installs the Helm chart with images that contain crash points, and applies [fewProbes].
func asPod(ctx context.Context, c *deploy.Cluster, o options) error {
	if err := c.Uninstall(ctx); err != nil {
		return err
	}
	if err := c.ImportImages(ctx, filepath.Dir(o.programs)); err != nil {
		return err
	}
	out, err := c.Shell(ctx, ".", `helm upgrade --install network-driver ./install/helm/cilium-network-driver -n kube-system --set networkDriver.enabled=true
kubectl -n kube-system patch daemonset/cilium-network-driver --patch '`+fewProbes+`'
kubectl -n kube-system rollout status daemonset/cilium-network-driver --timeout=5m`, nil)
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// agentPod returns the agent's pod on the node, ignoring pods that are being deleted.
func (b *bench) agentPod(ctx context.Context) (*corev1.Pod, error) {
	list, err := b.Client.CoreV1().Pods(system).List(ctx,
		metav1.ListOptions{LabelSelector: agentLabels, FieldSelector: "spec.nodeName=" + b.node.Name()})
	if err != nil {
		return nil, err
	}
	for _, p := range list.Items {
		if p.DeletionTimestamp == nil {
			return &p, nil
		}
	}
	return nil, fmt.Errorf("node %s has no agent pod", b.node.Name())
}

func (b *bench) agentIsPod(ctx context.Context) bool {
	_, err := b.agentPod(ctx)
	return err == nil
}

// socket returns the path of the agent's socket on the node.
func (b *bench) socket(ctx context.Context) (string, error) {
	if !b.agentInPod {
		return debugapi.DefaultSocketPath, nil
	}
	pod, err := b.agentPod(ctx)
	if err != nil {
		return "", err
	}
	return deploy.AgentSocket(pod.UID), nil
}

// startAgent starts the agent unless it is running, and waits until it has registered with kubelet.
func (b *bench) startAgent(ctx context.Context) error {
	state, err := b.node.Process(ctx, deploy.Agent)
	if err != nil || !state.Running {
		mark := b.logSize()
		if err := b.StartAgent(ctx, b.node); err != nil {
			return err
		}
		return b.registered(ctx, mark)
	}
	return nil
}

// registered waits until the agent logs its registration with kubelet after the given offset in its log.
func (b *bench) registered(ctx context.Context, mark int64) error {
	return b.eventually(ctx, "agent", func(context.Context) string {
		log, err := os.ReadFile(b.node.Log(deploy.Agent))
		if err == nil && strings.Contains(string(log[min(mark, int64(len(log))):]), "Registered with kubelet") {
			return ""
		}
		return "is not registered"
	})
}

// arm tells the agent to perform an action the next time that it reaches the crash point.
func (b *bench) arm(ctx context.Context, p crashpoint.Point, order string) error {
	// Remove the marker files of earlier rounds, which would look as if the agent had already reached the point.
	if err := b.disarm(ctx); err != nil {
		return err
	}
	return b.node.WriteFile(ctx, filepath.Join(crashDir, string(p)), []byte(order), 0o600)
}

func (b *bench) disarm(ctx context.Context) error {
	_, err := b.node.Run(ctx, "rm -f "+crashDir+"/*")
	return err
}

// reached waits until the agent has reached the crash point.
func (b *bench) reached(ctx context.Context, p crashpoint.Point) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for {
		if _, err := b.node.ReadFile(ctx, filepath.Join(crashDir, string(p)+crashpoint.Reached)); err == nil {
			b.faultAt = time.Now()
			return nil
		}
		if !concurrency.Sleep(ctx, poll) {
			return fmt.Errorf("the agent did not reach crash point %s", p)
		}
	}
}

// dead waits until the agent's process has exited.
func (b *bench) dead(ctx context.Context) error {
	return b.eventually(ctx, "agent", func(ctx context.Context) string {
		state, err := b.node.Process(ctx, deploy.Agent)
		if err != nil {
			return err.Error()
		}
		if state.Running {
			return "is still running"
		}
		return ""
	})
}

// killAgent kills the agent with SIGKILL.
func (b *bench) killAgent(ctx context.Context) error {
	_, err := b.node.Kill(ctx, deploy.Agent)
	return err
}
