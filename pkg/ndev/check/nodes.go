// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package check

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cilium/networkdriver/pkg/ndev/agents"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

const (
	// parallelism limits the concurrent commands that pass through the API server.
	parallelism = 32
	// nodeTimeout keeps a hung node from holding up the others.
	nodeTimeout = time.Minute
	// nodesPerLine is the number of nodes between two lines of progress.
	nodesPerLine = 100
)

func (c *checker) checkNodes(ctx context.Context, nodes []Node) {
	c.say("Checking %s", advice.Count(len(nodes), "node"))
	results := make([]Result, len(nodes))
	var group errgroup.Group
	group.SetLimit(parallelism)
	for n, node := range nodes {
		if n > 0 && n%nodesPerLine == 0 {
			c.say("Checking node %d of %d", n, len(nodes))
		}
		group.Go(func() error {
			results[n] = c.checkNode(ctx, node)
			return nil
		})
	}
	_ = group.Wait() // The results have the errors.
	c.report.Results = append(c.report.Results, results...)
}

func (c *checker) checkNode(ctx context.Context, node Node) Result {
	if ctx.Err() != nil {
		return skipped(PartNode, node.Name, interrupted)
	}
	limited, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	began := time.Now()
	report, err := c.cluster.CheckNode(limited, node.Name)
	r := Result{Part: PartNode, Subject: node.Name, Outcome: Passed, Seconds: time.Since(began).Seconds(),
		info: node.Info}
	switch {
	case errors.Is(err, agents.ErrNoAgent) && !node.IsConfigured:
		return skipped(PartNode, node.Name, "the node has neither an agent nor a NodeConfig")
	case err != nil:
		r.couldNotTest(ctx, err)
		return r
	case report.Failed():
		r.Outcome = Failed
	}
	r.Node = &report
	for _, f := range report.Findings {
		r.Details = append(r.Details, fmt.Sprintf("%s: %s: %s", f.Severity, f.Subject, f.Message))
	}
	return r
}
