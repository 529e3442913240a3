// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package connectivity tests the wiring of a network. It starts a probe pod on each port of each node, lets the pods
// probe their gateways and a few of each other, and derives the likely cause of each failure.
//
// It is part of the kubectl plugin, so it must build on every operating system.
package connectivity

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/ndev/connectivity/probe"
)

// parallelism limits the concurrent requests to the API server.
const parallelism = 32

// Options configure a test.
type Options struct {
	Network string
	// Namespace is where the probe pods run. The network must select it.
	Namespace string
	// NodeSelector, Pool and Driver limit the ports. Each may be empty.
	NodeSelector, Pool, Driver string
	// Image defaults to the agents' image.
	Image string
	// Timeout limits the test, without its clean-up.
	Timeout  time.Duration
	Progress io.Writer
}

// port is a port under test.
type port struct {
	Port
	// segment is the port's rail, or the whole network if that has no rails.
	segment *v2alpha1.CiliumNetworkDriverNetworkSpec
	// candidates are the port's free and healthy devices.
	candidates []inventory.ListedDevice
	// isDownOnHost is true if the port has no candidate, and a free device of it lacks a carrier.
	isDownOnHost bool
	// device is the candidate to probe, and class is a DeviceClass that selects it.
	device inventory.ListedDevice
	class  *deviceClass
	// pod is the name of both the probe pod and its claim, and podIfName is the device's name in that pod.
	pod, podIfName string
	link           probe.Link
	// err explains why the port cannot be probed, although it should work.
	err error
	// cilium is the agent's verdict on the segment's VLAN.
	cilium serving.Verdict
}

func (p *port) skip(reason string) {
	p.Result = Skipped
	p.Reason = reason
}

// usable returns the ports that are still part of the test.
func usable(ports []*port) []*port {
	return filter(ports, func(p *port) bool { return p.Result != Skipped && p.err == nil && p.cilium.State == serving.Serves })
}

func filter[T any](all []T, keep func(T) bool) (kept []T) {
	for _, v := range all {
		if keep(v) {
			kept = append(kept, v)
		}
	}
	return kept
}

// forEach calls do concurrently. It starts no further call after an error or the end of the context.
func forEach(ctx context.Context, ports []*port, do func(*port) error) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(parallelism)
	for _, p := range ports {
		group.Go(func() error {
			if running.Err() != nil {
				return nil
			}
			return do(p)
		})
	}
	return errors.Join(group.Wait(), context.Cause(ctx))
}

// cluster is the cluster under test.
type cluster struct {
	Options
	config *rest.Config
	kube   kubernetes.Interface
	custom rest.Interface
}

// Run tests a network. It returns both a report and an error if only the clean-up has failed.
func Run(ctx context.Context, config *rest.Config, o Options) (report *Report, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, o.Timeout,
		fmt.Errorf("the test did not finish in %s: raise --timeout, or select fewer nodes", o.Timeout))
	defer cancel()
	c := &cluster{Options: o, config: rest.CopyConfig(config)}
	c.config.QPS = -1 // parallelism limits the load instead
	c.kube, err = kubernetes.NewForConfig(c.config)
	if err != nil {
		return nil, err
	}
	c.custom, _, err = client.NewCustom(c.config)
	if err != nil {
		return nil, err
	}
	network, err := c.readNetwork(ctx)
	if err != nil {
		return nil, err
	}
	ports, err := awaitHealthyPorts(ctx, func() ([]*port, error) { return c.findPorts(ctx, network) }, o.Progress)
	if err != nil {
		return nil, err
	}
	pods, err := c.newPods(ctx, network)
	if err != nil {
		return nil, err
	}
	return pods.test(ctx, ports, pods)
}
