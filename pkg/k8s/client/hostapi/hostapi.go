// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package hostapi has what clients need to know of a driver that runs inside another program, the host.
package hostapi

import "k8s.io/client-go/rest"

const (
	// SocketPath is where the driver serves its local API. The host has its own API on the usual socket.
	SocketPath = "/var/run/cilium/networkdriver.sock"
	// DebugCommand is the name of the driver's cilium-dbg in the host's image.
	DebugCommand = "networkdriver-dbg"
)

// Connect returns a new configuration for clients that use the host's connections to the API server.
type Connect func() (*rest.Config, error)
