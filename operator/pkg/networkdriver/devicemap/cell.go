// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package devicemap serves a read-only web page that shows the cluster's network devices: the devices of each node, the
// pods and networks that use them, and their problems.
//
// The page shows the pods of all tenants, so the server listens only on its pod's loopback address, and viewers need
// permission for kubectl port-forward. The operator watches the objects only while the page has a viewer. Each replica
// serves the page independently.
//
// Data flows one way. Watches fill the [model], which versions every change. Each viewer receives the nodes that have
// changed, as joined by [clusterdevices]. A pod's diagnosis is fetched on demand.
package devicemap

import (
	"fmt"
	"log/slog"
	"net"
	"strconv"

	"github.com/cilium/hive/cell"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/pkg/clusterdevices"
	"github.com/cilium/networkdriver/pkg/httpserver"
)

// Cell is the part of the operator that serves the map.
var Cell = cell.Module(
	"network-driver-map",
	"Serves a map of all network devices",

	cell.Config(Config{NetworkDriverMapGroupLabel: "topology.kubernetes.io/zone"}),
	cell.Invoke(register),
)

// Config holds the map's flags.
type Config struct {
	NetworkDriverMapPort       int
	NetworkDriverMapGroupLabel string
}

// Flags implements [cell.Flagger].
func (c Config) Flags(flags *pflag.FlagSet) {
	// The address is not configurable, because network access to the pod must not be enough to see the map.
	flags.Int("network-driver-map-port", c.NetworkDriverMapPort,
		"Port on 127.0.0.1 that serves the device map, for use with kubectl port-forward (default: off)")
	flags.String("network-driver-map-group-label", c.NetworkDriverMapGroupLabel,
		"Node label by which the device map groups nodes, such as a rack label")
}

func (c Config) validate() error {
	if c.NetworkDriverMapPort < 0 || c.NetworkDriverMapPort > 65535 {
		return fmt.Errorf("--network-driver-map-port: %d is not in 0..65535", c.NetworkDriverMapPort)
	}
	if errs := validation.IsQualifiedName(c.NetworkDriverMapGroupLabel); len(errs) > 0 {
		return fmt.Errorf("--network-driver-map-group-label: %q is not a valid label key: %s",
			c.NetworkDriverMapGroupLabel, errs[0])
	}
	return nil
}

// Params are the cell's dependencies.
type Params struct {
	cell.In

	Config     Config
	Logger     *slog.Logger
	Lifecycle  cell.Lifecycle
	RESTConfig *rest.Config
	Metrics    prometheus.Registerer
}

func register(p Params) error {
	if err := p.Config.validate(); err != nil {
		return err
	}
	if p.Config.NetworkDriverMapPort == 0 {
		return nil
	}
	sources, err := newSources(p.RESTConfig)
	if err != nil {
		return fmt.Errorf("map of devices: %w", err)
	}
	cluster, err := clusterdevices.Connect(p.RESTConfig, "cilium-operator-map")
	if err != nil {
		return fmt.Errorf("map of devices: %w", err)
	}
	m := NewMap(p.Logger, sources, cluster, p.Config.NetworkDriverMapGroupLabel)
	if err := p.Metrics.Register(m.metrics()); err != nil {
		return fmt.Errorf("map of devices: register metrics: %w", err)
	}
	// Stop hooks run in reverse order, so the server stops before the watches do.
	p.Lifecycle.Append(cell.Hook{OnStop: func(cell.HookContext) error { m.Close(); return nil }})
	httpserver.Server{
		Name: "the map of devices", Flag: "network-driver-map-port", Handler: m, Local: true,
		Listen: httpserver.TCP(net.JoinHostPort("127.0.0.1", strconv.Itoa(p.Config.NetworkDriverMapPort))),
	}.Append(p.Lifecycle, p.Logger)
	return nil
}
