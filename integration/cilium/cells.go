// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package cilium forwards to the packages agent and operator. Import those instead, so that each of Cilium's programs
// links only its own cell.
package cilium

import (
	"github.com/cilium/hive/cell"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/integration/cilium/agent"
	"github.com/cilium/networkdriver/integration/cilium/operator"
)

// Clientset has the methods of [agent.Clientset].
type Clientset interface {
	kubernetes.Interface
	IsEnabled() bool
	RestConfig() *rest.Config
}

// AgentCell returns [agent.Cell].
func AgentCell[C Clientset]() cell.Cell { return agent.Cell[C]() }

// OperatorCell returns [operator.Cell].
func OperatorCell[C Clientset]() cell.Cell { return operator.Cell[C]() }
