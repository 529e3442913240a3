// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package clusterdevices reports the network devices of all nodes and the pods that use them, and diagnoses why a pod
// lacks its devices. It only reads from the API server and needs no access to nodes. kubectl ndev and the operator's
// device map display its results.
//
// It must not import the agent's packages, which build only on Linux.
package clusterdevices

import (
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/internal/ndev/reader"
)

// ViewerRole is the chart's ClusterRole that grants the permissions that this package needs.
const ViewerRole = reader.ViewerRole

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
