// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

//go:build adapted

// Package testhost has the parts of Cilium's programs on which the driver's cells depend: the Hive with its health,
// jobs and StateDB, the metrics, and the Kubernetes client.
package testhost

import (
	operatormetrics "github.com/cilium/cilium/operator/metrics"
	operatorclient "github.com/cilium/cilium/operator/pkg/client"
	"github.com/cilium/cilium/pkg/hive"
	"github.com/cilium/cilium/pkg/k8s/client"
	"github.com/cilium/cilium/pkg/metrics"
	"github.com/cilium/cilium/pkg/option"
	"github.com/cilium/hive/cell"
)

// Agent returns the parts of Cilium's agent, with the cells added.
func Agent(cells ...cell.Cell) *hive.Hive {
	return hive.New(cell.Provide(daemonConfig), client.Cell, metrics.Cell, cell.Group(cells...))
}

// Operator returns the parts of Cilium's operator, with the cells added.
func Operator(cells ...cell.Cell) *hive.Hive {
	return hive.New(cell.Provide(daemonConfig), cell.Config(client.ClientParams{K8sClientQPS: 100, K8sClientBurst: 200}),
		operatorclient.Cell, operatormetrics.Cell, cell.Group(cells...))
}

func daemonConfig() *option.DaemonConfig { return option.Config }
