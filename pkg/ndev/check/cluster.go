// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package check

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/ndev/agents"
	"github.com/cilium/networkdriver/pkg/ndev/connectivity"
)

// deviceTimeout is longer than the agent's own limit for a test and its clean-up.
const deviceTimeout = checkreport.DeviceTimeout + 10*time.Minute

type liveCluster struct {
	agents.Cluster
	read   *reader.Reader
	agents agents.ByNode
	wiring connectivity.Options
	vlan   int
}

// Connect finds the agents. The wiring's options also select the nodes and the driver for the other tests.
func Connect(ctx context.Context, c agents.Cluster, wiring connectivity.Options, vlan int) (Cluster, error) {
	read, err := reader.Connect(c.Config, "kubectl-ndev")
	if err != nil {
		return nil, err
	}
	all, err := c.List(ctx, "")
	if err != nil {
		return nil, err
	}
	return &liveCluster{Cluster: c, read: read, agents: all, wiring: wiring, vlan: vlan}, nil
}

func (c *liveCluster) Nodes(ctx context.Context) (nodes []Node, _ error) {
	list, err := c.Kube.CoreV1().Nodes().List(ctx, metav1.ListOptions{LabelSelector: c.wiring.NodeSelector})
	if err != nil {
		return nil, fmt.Errorf("list the nodes: %w", err)
	}
	if len(list.Items) == 0 {
		return nil, fmt.Errorf("--selector: no node matches %q", c.wiring.NodeSelector)
	}
	configured := sets.New[string]()
	err = c.read.NodeConfigs(ctx, "", func(config *v2alpha1.CiliumNetworkDriverNodeConfig) {
		configured.Insert(config.Name)
	})
	for _, node := range list.Items {
		nodes = append(nodes, Node{Name: node.Name, Info: node.Status.NodeInfo,
			IsConfigured: configured.Has(node.Name)})
	}
	return nodes, err
}

func (c *liveCluster) Devices(ctx context.Context) ([]inventory.ListedDevice, error) {
	shared := sets.New[string]()
	noteShared := func(s *resourceapi.ResourceSlice) {
		for _, d := range s.Spec.Devices {
			if ptr.Deref(d.AllowMultipleAllocations, false) {
				shared.Insert(nameOf(inventory.ListedDevice{Node: ptr.Deref(s.Spec.NodeName, ""), Device: d.Name}))
			}
		}
	}
	list, err := inventory.List(ctx, c.read, inventory.Options{Driver: c.wiring.Driver, OnSlice: noteShared})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(list.Items, func(d inventory.ListedDevice) bool { return shared.Has(nameOf(d)) }), nil
}

func (c *liveCluster) Networks(ctx context.Context,
) (all []*v2alpha1.CiliumNetworkDriverNetwork, _ *corev1.Namespace, _ error) {
	namespace, err := c.Kube.CoreV1().Namespaces().Get(ctx, c.wiring.Namespace, metav1.GetOptions{})
	if err != nil {
		return nil, nil, fmt.Errorf("get the namespace for the probe pods: %w", err)
	}
	err = c.read.Networks(ctx, func(network *v2alpha1.CiliumNetworkDriverNetwork) {
		all = append(all, network.DeepCopy())
	})
	return all, namespace, err
}

func (c *liveCluster) CheckNode(ctx context.Context, node string) (report checkreport.Report, err error) {
	err = c.ask(ctx, node, &report, "check")
	return report, err
}

func (c *liveCluster) CheckDevice(ctx context.Context, node, device string,
) (report checkreport.DeviceReport, err error) {
	ctx, cancel := context.WithTimeout(ctx, deviceTimeout)
	defer cancel()
	err = c.ask(ctx, node, &report, "check", "--device="+device, "--vlan="+strconv.Itoa(c.vlan))
	return report, err
}

func (c *liveCluster) ask(ctx context.Context, node string, report any, args ...string) error {
	agent, err := c.agents.Of(node)
	if err != nil {
		return err
	}
	return agent.Report(ctx, report, args...)
}

func (c *liveCluster) CheckWiring(ctx context.Context, network string) (*connectivity.Report, error) {
	o := c.wiring
	o.Network = network
	return connectivity.Run(ctx, c.Config, o)
}
