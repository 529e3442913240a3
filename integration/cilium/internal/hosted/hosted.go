// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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

	"github.com/cilium/networkdriver/pkg/embedded"
	"github.com/cilium/networkdriver/pkg/k8s/client/hostapi"
)

// Clientset is what the cells need of the type Clientset in Cilium's package pkg/k8s/client. They take that type as a
// parameter, because that package of Cilium 1.20 compiles with the driver's client-go only in a prepared checkout.
type Clientset interface {
	kubernetes.Interface
	IsEnabled() bool
	RestConfig() *rest.Config
}

// Cell runs the driver with Cilium's connections and metrics registry. Put it in a module of its own.
func Cell[C Clientset](driver embedded.Driver) cell.Cell {
	return cell.Group(
		cell.ProvidePrivate(
			func(clientset C) hostapi.Connect { return func() (*rest.Config, error) { return Connect(clientset) } },
			func(r *metrics.Registry) prometheus.Registerer { return r },
		),
		embedded.Cell(driver),
	)
}

// Connect returns a configuration for clients that use Cilium's connections, but not its rate limit. Cilium's
// RestConfig lacks the dialer that bypasses the host firewall. With several API servers, a client made from it also
// replaces Cilium's transport.
func Connect(clientset Clientset) (*rest.Config, error) {
	if !clientset.IsEnabled() {
		return nil, errors.New("--enable-network-driver needs Kubernetes, which is disabled in Cilium")
	}
	original := clientset.RestConfig()
	core, ok := clientset.CoreV1().RESTClient().(*rest.RESTClient)
	if !ok || core == nil || core.Client == nil {
		return rest.CopyConfig(original), nil // A fake client has no connections.
	}
	// The default scheme depends on the TLS settings, which stay in the transport.
	server, _, err := rest.DefaultServerUrlFor(original)
	if err != nil {
		return nil, fmt.Errorf("read the address of Cilium's API server: %w", err)
	}
	return &rest.Config{Host: server.String(), Transport: core.Client.Transport}, nil
}
