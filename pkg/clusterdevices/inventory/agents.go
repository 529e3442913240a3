// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package inventory

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
)

// Agent is the state of a node's agent, as reported in its node config.
type Agent struct {
	// Driver is the driver name under which the agent publishes devices.
	Driver string
	// Problem explains why the agent is not ready, or is nil.
	Problem *DeviceProblem
	// Skipped lists the devices that the agent deliberately does not publish.
	Skipped []ListedDevice
}

type agents map[string]*Agent

// drivers returns the driver names that the agents use, and the default name.
func (a agents) drivers() []string {
	names := map[string]bool{v2alpha1.DefaultDriverName: true}
	for _, agent := range a {
		names[agent.Driver] = true
	}
	return slices.Sorted(maps.Keys(names))
}

func readNodes(ctx context.Context, read *reader.Reader, o Options) (agents, error) {
	nodes := agents{}
	err := read.NodeConfigs(ctx, o.Node, func(config *v2alpha1.CiliumNetworkDriverNodeConfig) {
		nodes[config.Name] = AgentOf(config)
		if o.OnConfig != nil {
			o.OnConfig(config)
		}
	})
	return nodes, err
}

// AgentOf extracts the agent's state from a node config.
func AgentOf(config *v2alpha1.CiliumNetworkDriverNodeConfig) *Agent {
	a := &Agent{Driver: intern(DriverOf(config))}
	switch ready := meta.FindStatusCondition(config.Status.Conditions, v2alpha1.ConditionReady); {
	case ready == nil:
		a.Problem = &DeviceProblem{Kind: "agent", Name: "agent", Effect: "Unknown", Value: "NotSeen",
			Message: "no agent has reported a status for the node config"}
	case ready.Status != metav1.ConditionTrue:
		a.Problem = &DeviceProblem{
			Kind: "agent", Name: "agent", Effect: string(ready.Status), Value: ready.Reason, Message: ready.Message,
			Since: ready.LastTransitionTime,
		}
	}
	for _, s := range config.Status.SkippedDevices {
		a.Skipped = append(a.Skipped, ListedDevice{
			Node: config.Name, Device: s.Device, Driver: a.Driver, Manager: intern(s.Manager), State: StateNotPublished,
			Reason: s.Reason,
		})
	}
	return a
}

// DriverOf returns the driver's name in use, which differs from the configured one until the agent is restarted.
func DriverOf(config *v2alpha1.CiliumNetworkDriverNodeConfig) string {
	return cmp.Or(config.Status.DriverName, config.Spec.DriverName, v2alpha1.DefaultDriverName)
}
