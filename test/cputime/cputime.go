// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package cputime measures the CPU time of a lab node by process.
package cputime

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// cpuEvent is the tracepoint at which the scheduler accounts a task's CPU time. Unlike /proc, a histogram of it is exact
// and includes short-lived processes such as runc and the gate hook.
const cpuEvent = "/sys/kernel/tracing/events/sched/sched_stat_runtime/"

// Start makes the node count until it reboots.
func Start(ctx context.Context, n *lab.Node) error {
	_, err := n.Run(ctx, `set -e; [ -d `+cpuEvent+` ] || mount -t tracefs none /sys/kernel/tracing
cd `+cpuEvent+`; grep -q ^hist trigger || echo hist:keys=comm:vals=runtime >trigger`)
	return err
}

// Processes groups tasks by the start of their names. The first match counts.
var Processes = []struct{ Title, prefix string }{
	{"driver", deploy.Agent}, {"gate hook", "networkdriver-h"}, {"kubelet", "kubelet"}, {"shim", "containerd-shim"},
	{"containerd", "containerd"}, {"runc", "runc"}, {"macvlan plugin", "macvlan"}, {"whereabouts", "whereabouts"},
	{"kernel workers", "kworker"}, {"other", ""},
}

// Times holds seconds of CPU time by the titles of [Processes].
type Times map[string]float64

var histogramLine = regexp.MustCompile(`(?m)^\{ comm: (.*?) *\} hitcount: +\d+ +runtime: +(\d+)$`)

// Read returns the CPU times since [Start].
func Read(ctx context.Context, n *lab.Node) (Times, error) {
	histogram, err := n.ReadFile(ctx, cpuEvent+"hist")
	if err != nil {
		return nil, err
	}
	return parse(string(histogram))
}

func parse(histogram string) (Times, error) {
	times := Times{}
	for _, m := range histogramLine.FindAllStringSubmatch(histogram, -1) {
		nanoseconds, err := strconv.ParseFloat(m[2], 64)
		if err != nil {
			return nil, err
		}
		for _, p := range Processes {
			if strings.HasPrefix(m[1], p.prefix) {
				times[p.Title] += nanoseconds / 1e9
				break
			}
		}
	}
	if len(times) == 0 {
		return nil, fmt.Errorf("the histogram of CPU times has no entry: %.300q", histogram)
	}
	return times, nil
}

// Since returns what was used after an earlier reading.
func (c Times) Since(before Times) Times {
	used := Times{}
	for process, seconds := range c {
		used[process] = seconds - before[process]
	}
	return used
}

// Total returns the sum of all processes.
func (c Times) Total() (sum float64) {
	for _, seconds := range c {
		sum += seconds
	}
	return sum
}
