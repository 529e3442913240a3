// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/devicemap"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/networks"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/networkdriver"
)

// unusedKubeconfig lets the cells create their clients. They are never started, so they send no request.
const unusedKubeconfig = `{"clusters":[{"name":"c","cluster":{"server":"http://127.0.0.1:1"}}],
"contexts":[{"name":"c","context":{"cluster":"c"}}],"current-context":"c"}`

// metricNames constructs the agent and the operator, and returns the metrics, labels and tables that they register.
func metricNames() ([]string, error) {
	dir, err := os.MkdirTemp("", "compat")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	kubeconfig := filepath.Join(dir, "kubeconfig")
	if err := os.WriteFile(kubeconfig, []byte(unusedKubeconfig), 0o600); err != nil {
		return nil, err
	}
	var names []string
	for program, cells := range map[string]cell.Cell{
		"cilium-agent":    networkdriver.Cell,
		"cilium-operator": cell.Group(config.Cell(config.DefaultConfig()), networks.Cell, devicemap.Cell),
	} {
		options := hive.DefaultOptions()
		options.ModulePrivateProviders = cell.ModulePrivateProviders{
			func(jobs job.Registry, health cell.Health) job.Group { return jobs.NewGroup(health) },
		}
		var db *statedb.DB
		registry := &recorder{Registerer: prometheus.NewRegistry(), program: program}
		h := hive.NewWithOptions(options, cells, job.Cell, cell.SimpleHealthCell, statedb.Cell, client.Cell, health.Cell,
			cell.Provide(func() prometheus.Registerer { return registry }),
			cell.Invoke(func(provided *statedb.DB) { db = provided }))
		h.Viper().Set("k8s-kubeconfig-path", kubeconfig)
		h.Viper().Set("enable-network-driver", true)
		h.Viper().Set("network-driver-names-in-metrics", true)
		if program == "cilium-operator" {
			h.Viper().Set("network-driver-map-port", 1)
		}
		if err := h.Populate(slog.New(slog.DiscardHandler)); err != nil {
			return nil, fmt.Errorf("construct %s: %w", program, err)
		}
		names = append(names, registry.names...)
		for _, table := range db.GetTables(db.ReadTxn()) {
			names = append(names, "table "+program+" "+table.Name())
		}
	}
	return names, nil
}

// recorder records the names of registered metrics. Gathering would miss a vector that has no series yet.
type recorder struct {
	prometheus.Registerer
	program string
	names   []string
}

var descPattern = regexp.MustCompile(`fqName: "([^"]+)".*variableLabels: \{([^}]*)\}`)

func (r *recorder) Register(collector prometheus.Collector) error {
	descs := make(chan *prometheus.Desc)
	go func() {
		collector.Describe(descs)
		close(descs)
	}()
	for desc := range descs {
		parts := descPattern.FindStringSubmatch(desc.String())
		if parts == nil {
			return fmt.Errorf("find the name and labels in %s", desc)
		}
		metric := r.program + " " + parts[1]
		r.names = append(r.names, "metric "+metric)
		for label := range strings.FieldsSeq(strings.ReplaceAll(parts[2], ",", " ")) {
			r.names = append(r.names, "metric-label "+metric+" "+label)
		}
	}
	return r.Registerer.Register(collector)
}

func (r *recorder) MustRegister(collectors ...prometheus.Collector) {
	for _, collector := range collectors {
		if err := r.Register(collector); err != nil {
			panic(err)
		}
	}
}
