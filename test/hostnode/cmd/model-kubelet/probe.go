// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"os/exec"
	"strconv"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/test/hostnode"
)

// probeReadiness runs a container's readiness probe until the container exits. It ignores periodSeconds, so that tests
// wait less.
func probeReadiness(s *hostnode.Sandbox, c hostnode.Container, p *hostnode.Process, env []string) {
	failures := int32(0)
	for period := time.Second; concurrency.Sleep(p.Alive, period); {
		ctx, cancel := context.WithTimeout(p.Alive, time.Duration(c.ReadinessProbe.TimeoutSeconds)*time.Second)
		failures++
		if probe(ctx, s, c, p, env) {
			failures = 0
			period = 4 * time.Second
			p.Ready.Store(true)
		} else if failures >= c.ReadinessProbe.FailureThreshold {
			period = time.Second
			p.Ready.Store(false)
		}
		cancel()
	}
}

func probe(ctx context.Context, s *hostnode.Sandbox, c hostnode.Container, p *hostnode.Process, env []string) bool {
	if action := c.ReadinessProbe.Exec; action != nil {
		cmd := exec.CommandContext(ctx, "nsenter", "-t", strconv.Itoa(p.PID), "-m", "-n", "-p", "-u", "--")
		cmd.Args = append(cmd.Args, action.Command...)
		cmd.Env = env
		return cmd.Run() == nil
	}
	action := c.ReadinessProbe.HTTPGet
	if action == nil { // Other kinds of probes are not modelled.
		return true
	}
	port := action.Port.String()
	for _, named := range c.Ports {
		if named.Name == port {
			port = strconv.Itoa(int(named.ContainerPort))
		}
	}
	url := "http://" + net.JoinHostPort(cmp.Or(action.Host, s.IPs[0]), port) + action.Path
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return false
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode < http.StatusBadRequest
}
