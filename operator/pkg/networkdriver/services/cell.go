// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package services maintains the EndpointSlices of headless Services on a second network, so that cluster DNS resolves
// pods to their addresses on that network.
//
// Kubernetes' own EndpointSlice reconciler computes and writes the slices. It reads addresses and readiness from the
// status of pods, so this package gives it copies of the pods whose status describes a device instead.
package services

import (
	"context"
	"log/slog"

	"github.com/cilium/hive/cell"
	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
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
		"Maintain the EndpointSlices of Services that have the annotation "+networkAnnotation)
}

type params struct {
	cell.In

	Config      Config
	Operator    config.Config
	Logger      *slog.Logger
	RESTConfig  *rest.Config
	Controllers *runner.Manager
}

func register(p params) {
	if p.Operator.Enabled() && p.Config.NetworkDriverServices {
		p.Controllers.Add(runner.Component{Name: "services", Setup: p.setup})
	}
}

func (p params) setup(_ context.Context, mgr manager.Manager) error {
	restConfig := rest.CopyConfig(mgr.GetConfig())
	restConfig.ContentType = runtime.ContentTypeProtobuf
	client, err := kubernetes.NewForConfig(restConfig)
	if err != nil {
		return err
	}
	return mgr.Add(manager.RunnableFunc(panics.Guard(func(ctx context.Context) error { return runController(ctx, p.Logger, client) })))
}
