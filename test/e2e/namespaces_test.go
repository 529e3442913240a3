// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"context"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// artifacts are built once for all clusters of namespaces.
var artifacts = sync.OnceValues(func() (*lab.Artifacts, error) {
	return lab.Build(context.Background(), lab.BuildOptions{})
})

// startOnNamespaces begins a test on a cluster of its own, which has no driver yet. Its nodes are namespaces of this
// machine's kernel, with veths for NICs and a model of kubelet and the runtime. The test need not clean up.
func startOnNamespaces(t *testing.T, nodes int, options lab.NodeOptions) *T {
	t.Helper()
	t.Parallel()
	built, err := artifacts()
	require.NoError(t, err)
	options.Namespaces = true
	options.PFs = 2
	l, err := lab.Up(t.Context(), lab.Options{
		Artifacts: built, NodeOptions: options, Nodes: nodes,
		State: filepath.Join(stateDir(), strings.ReplaceAll(t.Name(), "/", "-")),
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Down()) })
	own, err := deploy.Connect(l)
	require.NoError(t, err)
	return &T{T: t, ctx: t.Context(), Cluster: own, nodes: l.Nodes(), node: l.Nodes()[0], ns: metav1.NamespaceDefault}
}

// daemonsOnNamespaces is [startOnNamespaces] with agents that are plain processes. At the end it deletes the pods, and
// checks that the nodes are restored.
func daemonsOnNamespaces(t *testing.T, nodes int) *T {
	t.Helper()
	e := startOnNamespaces(t, nodes, lab.NodeOptions{})
	e.installDaemons()
	e.checkRestoredAtEnd()
	return e
}

// imagesOnNamespaces is [startOnNamespaces] for a test that installs the chart.
func imagesOnNamespaces(t *testing.T, nodes int, options lab.NodeOptions) *T {
	t.Helper()
	e := startOnNamespaces(t, nodes, options)
	e.inChart = true
	require.NoError(e, e.ImportImages(e.ctx, images))
	e.atEnd(func() {
		if e.Failed() {
			e.dump()
		}
	})
	return e
}

// chartOnNamespaces is [startOnNamespaces] with a release of the chart that has these values.
func chartOnNamespaces(t *testing.T, nodes int, values ...string) *T {
	t.Helper()
	e := imagesOnNamespaces(t, nodes, lab.NodeOptions{})
	e.installChart(values...)
	return e
}

// parentPool is a pool of macvlan parents that admits the tests' privileged pods.
func parentPool(name string, nics ...string) v2alpha1.CiliumNetworkDriverDevicePoolConfig {
	return v2alpha1.CiliumNetworkDriverDevicePoolConfig{
		PoolName: name, PodCapabilities: v2alpha1.CapabilitiesNetAdmin,
		Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{ParentIfNames: nics},
	}
}

// parentSpec publishes two NICs as macvlan parents in these pools.
func parentSpec(links int32, pools ...v2alpha1.CiliumNetworkDriverDevicePoolConfig) v2alpha1.CiliumNetworkDriverNodeConfigSpec {
	return v2alpha1.CiliumNetworkDriverNodeConfigSpec{
		DeviceManagerConfigs: &v2alpha1.CiliumNetworkDriverDeviceManagerConfig{
			Macvlan: &v2alpha1.MacvlanDeviceManagerConfig{Enabled: true, Parents: []v2alpha1.MacvlanParent{
				{IfName: lab.Uplink, Links: links}, {IfName: lab.Uplink2, Links: links},
			}},
		},
		Pools: pools,
	}
}

// publishParents publishes the pools on each node, and creates a class with the name of each. Without pools, both NICs
// are in the pool "lan".
func (e *T) publishParents(pools ...v2alpha1.CiliumNetworkDriverDevicePoolConfig) {
	e.Helper()
	if pools == nil {
		pools = append(pools, parentPool("lan", lab.Uplink, lab.Uplink2))
	}
	for _, n := range e.nodes {
		e.configure(n.Name(), parentSpec(64, pools...))
		for _, pool := range pools {
			e.waitDevices(n.Name(), pool.PoolName, len(pool.Filter.ParentIfNames))
		}
	}
	for _, pool := range pools {
		e.class(pool.PoolName, pool.PoolName)
	}
}
