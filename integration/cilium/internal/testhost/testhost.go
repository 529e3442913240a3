// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package testhost is as much of Cilium as compiles with the driver. Its Hive, health, jobs, StateDB and metrics are
// Cilium's. Its Kubernetes client and its flags are stand-ins.
package testhost

import (
	"time"

	"github.com/cilium/cilium/pkg/hive"
	"github.com/cilium/cilium/pkg/metrics"
	"github.com/cilium/cilium/pkg/option"
	"github.com/cilium/hive/cell"
	"github.com/spf13/pflag"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// New returns the host with the cells added.
func New(cells ...cell.Cell) *hive.Hive {
	return hive.New(
		metrics.Cell,
		cell.Config(config{}),
		cell.Provide(newClientset, func() *option.DaemonConfig { return option.Config }),
		cell.Group(cells...),
	)
}

// config has the flags that both Cilium and the driver's own programs have.
type config struct {
	K8sKubeconfigPath            string
	K8sNamespace                 string
	AutoCreateCiliumNodeResource bool
	LeaderElectionLeaseDuration  time.Duration
	LeaderElectionRenewDeadline  time.Duration
	LeaderElectionRetryPeriod    time.Duration
}

func (config) Flags(flags *pflag.FlagSet) {
	flags.String(option.K8sKubeConfigPath, "", "Kubeconfig file; without it, Kubernetes is disabled")
	flags.String(option.K8sNamespaceName, "", "Namespace of the host")
	flags.Bool(option.AutoCreateCiliumNodeResource, true, "Whether the host would create its CiliumNode")
	flags.Duration("leader-election-lease-duration", 15*time.Second, "Duration of a lease")
	flags.Duration("leader-election-renew-deadline", 10*time.Second, "Deadline for renewing a lease")
	flags.Duration("leader-election-retry-period", 2*time.Second, "Time between attempts to get a lease")
}

// Clientset stands in for Cilium's. Like that one, it panics if it is used while Kubernetes is disabled.
type Clientset struct {
	kubernetes.Interface
	config *rest.Config
}

// IsEnabled reports whether the host has a cluster.
func (c Clientset) IsEnabled() bool { return c.config != nil }

// RestConfig returns a copy of the client's configuration.
func (c Clientset) RestConfig() *rest.Config { return rest.CopyConfig(c.config) }

func newClientset(c config) (Clientset, error) {
	if c.K8sKubeconfigPath == "" {
		return Clientset{}, nil
	}
	restConfig, err := clientcmd.BuildConfigFromFlags("", c.K8sKubeconfigPath)
	if err != nil {
		return Clientset{}, err
	}
	clientset, err := kubernetes.NewForConfig(restConfig)
	return Clientset{clientset, restConfig}, err
}
