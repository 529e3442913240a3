// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package client

import (
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

const (
	// priorityQPS and priorityBurst match kubelet's default API rate limits. After a reboot, kubelet prepares all pods
	// at once and allows 45 seconds per call. At these limits, 100 claims with up to four requests each take six
	// seconds. At the general limit of 10 per second they would take nearly all 45 seconds, and longer if anything else
	// were written.
	priorityQPS   = 50
	priorityBurst = 100
)

// PriorityClient is the client for requests that a caller with a deadline, such as kubelet, is waiting for. It has its
// own rate limit, so background requests through [kubernetes.Interface] cannot delay it.
type PriorityClient struct{ kubernetes.Interface }

// WithPriority returns a copy of the configuration with the rate limit of a [PriorityClient].
func WithPriority(cfg *rest.Config) *rest.Config {
	cfg = rest.CopyConfig(cfg)
	cfg.QPS = priorityQPS
	cfg.Burst = priorityBurst
	cfg.RateLimiter = NewFairLimiter(priorityQPS, priorityBurst)
	return cfg
}

func newPriorityClient(cfg *rest.Config) (PriorityClient, error) {
	clientset, err := newClientset(WithPriority(cfg))
	return PriorityClient{clientset}, err
}
