// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package hosted adapts the driver's cells to Cilium's programs. It has what the agent and the operator share.
package hosted

import (
	"errors"
	"fmt"

	"github.com/cilium/cilium/pkg/metrics"
	"github.com/cilium/hive/cell"
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/pkg/client"
	"github.com/cilium/networkdriver/pkg/health"
)

// Clientset is what the cells need of the type Clientset in Cilium's package pkg/k8s/client. They take that type as a
// parameter, because that package of Cilium 1.20 compiles with the driver's client-go only in a prepared checkout.
type Clientset interface {
	kubernetes.Interface
	IsEnabled() bool
	RestConfig() *rest.Config
}

// Enabled is the value of --enable-network-driver.
type Enabled bool

// Cell derives the cells' dependencies from Cilium's, without making them visible to Cilium's own cells.
func Cell[C Clientset](cells ...cell.Cell) cell.Cell {
	return cell.Group(
		cell.ProvidePrivate(
			newClients[C],
			func(r *metrics.Registry) prometheus.Registerer { return r },
			func() *health.Checks { return &health.Checks{} },
		),
		cell.Decorate(newRestartRequest, cells...),
		cell.Invoke(reportChecks),
	)
}

type clients struct {
	cell.Out

	Clientset  kubernetes.Interface
	Priority   client.PriorityClient
	RESTConfig *rest.Config
}

func newClients[C Clientset](on Enabled, clientset C) (clients, error) {
	if !on {
		return clients{}, nil
	}
	if !clientset.IsEnabled() {
		return clients{}, errors.New("--enable-network-driver needs Kubernetes, which is disabled in Cilium")
	}
	shared, err := sharedConfig(clientset)
	if err != nil {
		return clients{}, err
	}
	// Kubelet's calls get kubelet's rate limit, so that they do not compete with Cilium's requests.
	restConfig := rest.CopyConfig(shared)
	restConfig.QPS, restConfig.Burst, restConfig.RateLimiter = 50, 100, nil
	priority, err := kubernetes.NewForConfig(restConfig)
	if err != nil {
		return clients{}, fmt.Errorf("create the network driver's client: %w", err)
	}
	return clients{Clientset: clientset, Priority: client.PriorityClient{Interface: priority}, RESTConfig: shared}, nil
}

// sharedConfig returns a configuration for clients that use Cilium's connections. Cilium's RestConfig lacks the dialer
// that bypasses the host firewall. With several API servers, a client made from it also replaces Cilium's transport.
func sharedConfig(clientset Clientset) (*rest.Config, error) {
	original := clientset.RestConfig()
	core, ok := clientset.CoreV1().RESTClient().(*rest.RESTClient)
	if !ok || core == nil || core.Client == nil {
		return original, nil // A fake client has no connections.
	}
	// The default scheme depends on the TLS settings, which stay in the transport.
	server, _, err := rest.DefaultServerUrlFor(original)
	if err != nil {
		return nil, fmt.Errorf("read the address of Cilium's API server: %w", err)
	}
	return &rest.Config{
		Host: server.String(), Transport: core.Client.Transport,
		UserAgent: original.UserAgent, QPS: original.QPS, Burst: original.Burst,
	}, nil
}
