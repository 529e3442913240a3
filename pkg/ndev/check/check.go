// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package check proves a cluster's nodes, cards and wiring. It only chooses what to test and collects the results. The
// tests are those of "cilium-dbg networkdriver check" and of package connectivity.
package check

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/ndev/connectivity"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// Cluster is the cluster under test. [Connect] returns a real one.
type Cluster interface {
	Nodes(context.Context) ([]Node, error)
	// Devices returns the devices that can be allocated one by one.
	Devices(context.Context) ([]inventory.ListedDevice, error)
	// Networks returns all networks, and the namespace of the probe pods.
	Networks(context.Context) ([]*v2alpha1.CiliumNetworkDriverNetwork, *corev1.Namespace, error)
	CheckNode(ctx context.Context, node string) (checkreport.Report, error)
	CheckDevice(ctx context.Context, node, device string) (checkreport.DeviceReport, error)
	// CheckWiring behaves like [connectivity.Run].
	CheckWiring(ctx context.Context, network string) (*connectivity.Report, error)
}

// Node is a node of the cluster.
type Node struct {
	Name string
	Info corev1.NodeSystemInfo
	// IsConfigured is true if the node has a NodeConfig, and so needs an agent.
	IsConfigured bool
}

// Options select the tests that follow the check of the nodes.
type Options struct {
	// Devices tests one free VF of each kind of card.
	Devices bool
	// Named are further devices to test, as NODE/NAME.
	Named  []string
	Wiring bool
	// VLAN is the one in which the test of a device sends frames.
	VLAN int
	// Confirm is called after the plan has been printed. Its error says why the plan must not run.
	Confirm  func(context.Context) error
	Progress io.Writer
}

// step is a test that takes devices and sends frames.
type step struct {
	part    Part
	subject string
	// plan says what the step is going to do.
	plan string
	run  func(context.Context) []Result
}

type checker struct {
	Options
	cluster Cluster
	report  *Report
}

// Run checks the cluster. If the context ends, it waits until the running test has cleaned up, and skips the others.
// It returns a report once it has checked the nodes, also with an error.
func Run(ctx context.Context, cluster Cluster, o Options) (*Report, error) {
	c := &checker{Options: o, cluster: cluster, report: newReport()}
	nodes, err := cluster.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	c.checkNodes(ctx, nodes)
	// The wiring goes first, because a node needs a moment to publish a tested device again.
	wiring, err := c.planWiring(ctx)
	if err != nil {
		return c.report, err
	}
	devices, err := c.planDevices(ctx)
	if err != nil {
		return c.report, err
	}
	return c.report, c.runSteps(ctx, append(wiring, devices...))
}

func (c *checker) runSteps(ctx context.Context, steps []step) error {
	if len(steps) == 0 {
		return context.Cause(ctx)
	}
	c.say("Plan:")
	for _, s := range steps {
		c.say("  %s", s.plan)
	}
	refusal := c.Confirm(ctx)
	for n, s := range steps {
		switch {
		case ctx.Err() != nil:
			c.skip(s.part, s.subject, interrupted)
		case refusal != nil:
			c.skip(s.part, s.subject, "the plan was not confirmed")
		default:
			c.say("[%d/%d] Testing %s %s", n+1, len(steps), s.part, s.subject)
			began := time.Now()
			results := s.run(ctx)
			results[0].Seconds = time.Since(began).Seconds()
			c.report.Results = append(c.report.Results, results...)
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return refusal
}

const interrupted = "the command was interrupted, or has reached its --timeout"

// couldNotTest completes the result of a test that has given no report.
func (r *Result) couldNotTest(ctx context.Context, err error) {
	if ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx))) {
		r.Outcome = Skipped
	} else {
		r.Outcome = Failed
	}
	r.Details = append(r.Details, err.Error())
}

func (c *checker) skip(part Part, subject, why string) {
	c.report.Results = append(c.report.Results, skipped(part, subject, why))
}

func skipped(part Part, subject, why string) Result {
	return Result{Part: part, Subject: subject, Outcome: Skipped, Details: []string{why}}
}

func (c *checker) say(format string, args ...any) {
	fmt.Fprintln(c.Progress, advice.Safe(fmt.Sprintf(format, args...)))
}
