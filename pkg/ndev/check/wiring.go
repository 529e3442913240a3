// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package check

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/ndev/connectivity"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

func (c *checker) planWiring(ctx context.Context) (steps []step, _ error) {
	if !c.Wiring {
		return nil, nil
	}
	c.report.asked = append(c.report.asked, PartWiring)
	networks, namespace, err := c.cluster.Networks(ctx)
	if err != nil {
		return nil, err
	}
	if len(networks) == 0 {
		c.skip(PartWiring, "all", "the cluster has no network")
	}
	for _, network := range networks {
		if err := connectivity.CheckNetwork(network, namespace); err != nil {
			r := skipped(PartWiring, network.Name, err.Error())
			if errors.Is(err, connectivity.ErrNotReady) {
				r.Outcome = Failed
			}
			c.report.Results = append(c.report.Results, r)
			continue
		}
		steps = append(steps, step{
			part: PartWiring, subject: network.Name,
			plan: fmt.Sprintf("Network %s: start a pod in namespace %s on each port, which takes a free device "+
				"and an address, and pings the gateway and other nodes. A network of whole NICs takes them from their hosts.",
				network.Name, namespace.Name),
			run: func(ctx context.Context) []Result { return c.checkWiring(ctx, network.Name) },
		})
	}
	return steps, nil
}

// checkWiring returns the network's result, and one for each reason to skip some of its ports.
func (c *checker) checkWiring(ctx context.Context, network string) []Result {
	report, err := c.cluster.CheckWiring(ctx, network)
	r := Result{Part: PartWiring, Subject: network, Outcome: Passed, Wiring: report}
	if report == nil {
		r.couldNotTest(ctx, err)
		return []Result{r}
	}
	r.Details = []string{"ports: " + tally(report.Count)}
	for _, f := range report.Findings {
		r.Details = append(r.Details, f.String())
	}
	switch {
	case err != nil:
		r.Outcome = Failed
		r.Details = append(r.Details, err.Error())
	case report.Count(Failed) > 0:
		r.Outcome = Failed
	case report.Count(Passed) == 0:
		r.Outcome = Skipped
	}
	byReason := map[string][]string{}
	for _, p := range report.Ports {
		if p.Result == Skipped {
			byReason[p.Reason] = append(byReason[p.Reason], strings.TrimSpace(p.String()))
		}
	}
	results := []Result{r}
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		results = append(results, skipped(PartWiring, network+" on "+advice.Some(byReason[reason]), reason))
	}
	return results
}
