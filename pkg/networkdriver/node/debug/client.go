// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package debug

import (
	"context"

	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/debugapi"
)

// Client adds the agent's routes to the client of the local API.
type Client struct{ *debugapi.Client }

// NewClient returns a client of the program that listens on the socket.
func NewClient(socketPath string) Client { return Client{debugapi.NewClient(socketPath)} }

// Devices returns the driver's devices.
func (c Client) Devices(ctx context.Context) ([]Device, error) {
	return debugapi.Get[[]Device](ctx, c.Client, "/networkdriver")
}

// Interfaces returns the interfaces of the node's pods.
func (c Client) Interfaces(ctx context.Context) ([]Interface, error) {
	return debugapi.Get[[]Interface](ctx, c.Client, "/networkdriver/interfaces")
}

// CheckNode returns the agent's report on its node.
func (c Client) CheckNode(ctx context.Context) (checkreport.Report, error) {
	return debugapi.Get[checkreport.Report](ctx, c.Client, checkPath)
}

// CheckDevice runs the conformance suite on a device.
func (c Client) CheckDevice(ctx context.Context, r checkreport.DeviceRequest) (checkreport.DeviceReport, error) {
	return debugapi.Post[checkreport.DeviceReport](ctx, c.Client, checkPath, r)
}
