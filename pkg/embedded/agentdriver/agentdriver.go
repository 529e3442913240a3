// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package agentdriver describes the agent for package embedded.
package agentdriver

import (
	"context"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/pkg/embedded"
	"github.com/cilium/networkdriver/pkg/networkdriver"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodeconfig"
)

const nodeFlag, ciliumNodeFlag = "node-name", "auto-create-cilium-node-resource"

// New returns the agent for Cilium's agent, which knows the node's name and owns the CiliumNode.
func New(nodeName func() string) embedded.Driver {
	return embedded.Driver{
		Cells:         []cell.Cell{networkdriver.Cell},
		Import:        importKinds,
		HostFlags:     []string{nodeFlag, ciliumNodeFlag},
		Overrides:     func() map[string]string { return map[string]string{nodeFlag: nodeName(), ciliumNodeFlag: "false"} },
		ReportFailure: reportFailure,
	}
}

type hostKinds struct {
	cell.In

	Kinds []networkdriver.DeviceKind `group:"network-driver-device-kinds"`
}

// importKinds passes on the kinds that the host's cells add. Only the driver builds and runs their managers.
func importKinds(host hostKinds) (imports embedded.Imports) {
	for _, kind := range host.Kinds {
		imports.Cells = append(imports.Cells,
			cell.Provide(func() networkdriver.DeviceKindOut { return networkdriver.DeviceKindOut{Kind: kind} }))
	}
	return imports
}

// reportFailure shares nothing with the failed agent.
func reportFailure(ctx context.Context, f embedded.Failure) error {
	config, err := f.Connect()
	if err != nil {
		return err
	}
	client, err := nodeconfig.NewClient(config)
	if err != nil {
		return err
	}
	nodeconfig.FailureReporter{
		Logger: f.Logger, Client: client, Node: f.Settings[nodeFlag],
		HasSuccessor: func() bool { return journal.IsLocked(f.Settings["journal-dir"]) },
	}.Run(ctx, f.Cause)
	return nil
}
