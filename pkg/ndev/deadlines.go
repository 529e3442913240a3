// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"context"
	"fmt"
	"time"

	"k8s.io/client-go/rest"
)

const (
	// requestTimeout limits each request, unless --request-timeout does. It does not apply to an exec.
	requestTimeout = 30 * time.Second
	// leastTimeout lets a command read the cluster once, also if its --timeout is shorter.
	leastTimeout = 5 * time.Second
)

// withRequestTimeout does what a default of --request-timeout would do. Such a default would keep client-go from using
// a pod's service account.
func withRequestTimeout(config *rest.Config) *rest.Config {
	if config.Timeout == 0 {
		config.Timeout = requestTimeout
	}
	return config
}

// untilTimeout ends a command's work at its --timeout. A clean-up has its own limit.
func untilTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	limit := max(timeout, leastTimeout)
	return context.WithTimeoutCause(parent, limit,
		fmt.Errorf("the command did not finish in %s; check that the API server answers, or raise --timeout", limit))
}
