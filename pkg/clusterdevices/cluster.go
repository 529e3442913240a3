// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package clusterdevices reports the network devices of all nodes and the pods that use them, and diagnoses why a pod
// lacks its devices. It only reads from the API server and needs no access to nodes. kubectl ndev and the operator's
// device map display its results.
//
// It must not import the agent's packages, which build only on Linux.
package clusterdevices

import (
	"context"

	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/pkg/clusterdevices/diagnosis"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
)

// Cluster reads from the API server.
type Cluster struct{ read *reader.Reader }

// Connect returns a client that identifies itself as userAgent. It does not modify config.
func Connect(config *rest.Config, userAgent string) (*Cluster, error) {
	read, err := reader.Connect(config, userAgent)
	if err != nil {
		return nil, err
	}
	return &Cluster{read}, nil
}

// Devices joins slices, claims and node configs.
func (c *Cluster) Devices(ctx context.Context, o inventory.Options) (*inventory.DeviceList, error) {
	return inventory.List(ctx, c.read, o)
}

// Diagnose collects the state of a pod's devices and looks for problems. Data that the caller is not permitted to read
// is omitted and listed in the field Unread.
func (c *Cluster) Diagnose(ctx context.Context, namespace, name, driver string) (*diagnosis.Diagnosis, error) {
	return diagnosis.Diagnose(ctx, c.read, namespace, name, driver)
}
