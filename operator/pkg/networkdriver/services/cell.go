// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package services maintains the EndpointSlices of headless Services on a second network, so that cluster DNS resolves
// pods to their addresses on that network. For a Service that has an address of its own, it also calls package
// addresses.
//
// Kubernetes' own EndpointSlice reconciler computes and writes the slices. It reads addresses and readiness from the
// status of pods, so this package gives it copies of the pods whose status describes a device instead.
package services

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/cilium/hive/cell"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/services/addresses"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

// Cell maintains the EndpointSlices of Services on a second network.
var Cell = cell.Module(
	"network-driver-services",
	"Maintains the EndpointSlices of Services on a second network",

	cell.Config(Config{NetworkDriverServices: true}),
	cell.Invoke(register),
)

// Config holds the cell's flags.
type Config struct {
	NetworkDriverServices bool
}

// Flags implements [cell.Flagger].
func (c Config) Flags(flags *pflag.FlagSet) {
	flags.Bool("network-driver-services", c.NetworkDriverServices,
		"Maintain the EndpointSlices and addresses of Services that have the annotation "+networkAnnotation)
}

type params struct {
	cell.In

	Config      Config
	Operator    config.Config
	Logger      *slog.Logger
	RESTConfig  *rest.Config
	Controllers *runner.Manager
	Metrics     prometheus.Registerer
}

func register(p params) error {
	if !p.Operator.Enabled() || !p.Config.NetworkDriverServices {
		return nil
	}
	metrics := addresses.NewMetrics()
	if err := p.Metrics.Register(metrics); err != nil {
		return fmt.Errorf("services: register metrics: %w", err)
	}
	setup := func(ctx context.Context, mgr manager.Manager) error { return p.setup(ctx, mgr, metrics) }
	p.Controllers.Add(runner.Component{Name: "services", Setup: setup})
	return nil
}

func (p params) setup(ctx context.Context, mgr manager.Manager, metrics *addresses.Metrics) error {
	restConfig := rest.CopyConfig(mgr.GetConfig())
	restConfig.ContentType = runtime.ContentTypeProtobuf
	client, err := kubernetes.NewForConfig(restConfig)
	if err != nil {
		return err
	}
	own, err := addresses.Add(ctx, mgr, metrics, p.Operator.NetworkDriverAddressGracePeriod)
	if err != nil {
		return err
	}
	run := func(ctx context.Context) error { return runController(ctx, p.Logger, client, own) }
	return mgr.Add(manager.RunnableFunc(panics.Guard(run)))
}
