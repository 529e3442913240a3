// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"fmt"
	"os"
	"slices"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/ndev"
)

// The commands of kubectl ndev work on one node, whose config the administrator has written.
const commandNode, sharedNIC = "node3", "eth3"

var commandNetworks = []string{"lan", "iot"}

func (m *model) installCommandNode() {
	crd, err := os.ReadFile("../../../../../install/kubernetes/ciliumnode-crd.yaml")
	require.NoError(m.t, err)
	m.Apply(m.t, crd)
	node := &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{}}}
	node.SetGroupVersionKind(v2alpha1.CiliumNodeGroupVersion.WithKind(v2alpha1.CiliumNodeKind))
	node.SetName(commandNode)
	m.create(node)
	m.writeSharedNode(true)
}

// writeSharedNode applies a config with one parent, in a pool that every claim can use freely.
func (m *model) writeSharedNode(namesParent bool) {
	m.t.Log("the shared pool names its parent:", namesParent)
	m.shared = &v2alpha1.CiliumNetworkDriverNodeConfig{ObjectMeta: metav1.ObjectMeta{Name: commandNode}}
	require.NoError(m.t, yaml.Unmarshal([]byte(`{pools: [{name: shared, claims: Any, filter: {deviceManagers: [macvlan]}}],
  deviceManagerConfigs: {macvlan: {enabled: true, parents: [{ifName: `+sharedNIC+`, links: 20}]}}}`), &m.shared.Spec))
	if namesParent {
		m.shared.Spec.Pools[0].Filter.ParentIfNames = []string{sharedNIC}
	}
	m.shared.Spec.Default()
	m.recreate(m.shared)
}

// checkSharedNode checks that the config still has what the administrator wrote, and the pools of the commands' networks.
// It returns the NICs that every claim can use freely.
func (m *model) checkSharedNode() (free []string) {
	now := &v2alpha1.CiliumNetworkDriverNodeConfig{}
	require.NoError(m.t, m.Get(m.t.Context(), client.ObjectKeyFromObject(m.shared), now))
	parents := now.Spec.DeviceManagerConfigs.Macvlan.Parents
	want := m.shared.Spec.Pools[0]
	require.Subset(m.t, parents, m.shared.Spec.DeviceManagerConfigs.Macvlan.Parents, "administrator: a parent is lost")
	var pools []string
	for _, pool := range now.Spec.Pools {
		pools = append(pools, pool.PoolName)
		if pool.PoolName == want.PoolName {
			require.Equal(m.t, []any{want.Claims, want.Filter}, []any{pool.Claims, pool.Filter}, "administrator")
		}
		for _, parent := range parents {
			names := pool.Filter.ParentIfNames
			if pool.Claims == v2alpha1.ClaimsAny && (len(names) == 0 || slices.Contains(names, parent.IfName)) {
				free = append(free, parent.IfName)
			}
		}
	}
	require.Contains(m.t, pools, want.PoolName, "administrator: the pool is lost")
	for _, name := range commandNetworks {
		if n := m.networks[name]; n != nil {
			require.Subset(m.t, pools, n.Spec.Pools, "administrator: network %s has lost its pool", name)
		}
	}
	return free
}

// anyCommand runs a command, which may refuse.
func (m *model) anyCommand() author {
	i := m.random.IntN(len(commandNetworks))
	name := commandNetworks[i]
	namespaces := "--namespaces=" + pick(m, "green", "amber", "default,green")
	switch {
	case m.networks[name] == nil:
		_ = m.command("create", name, namespaces, "--wait=false", "--macvlan="+pick(m, "eth0", sharedNIC),
			fmt.Sprintf("--subnet=10.3%d.0.0/24", i))
	case pick(m, true, true, false):
		_ = m.command("set", name, namespaces)
	default:
		_ = m.command("delete", name)
	}
	return author{network: name}
}

// command runs kubectl ndev, and records what the administrator expects of the network. After create, the administrator
// adds settings that have no flag.
func (m *model) command(verb, name string, flags ...string) error {
	cmd := ndev.Command(genericiooptions.NewTestIOStreamsDiscard())
	cmd.SetArgs(append([]string{verb, name, "--kubeconfig", m.Kubeconfig()}, flags...))
	err := cmd.ExecuteContext(m.t.Context())
	m.t.Log("kubectl ndev", verb, name, flags, err)
	if err != nil {
		return err
	}
	if verb == "delete" {
		delete(m.networks, name)
		return nil
	}
	n := &network{}
	require.NoError(m.t, m.Get(m.t.Context(), client.ObjectKey{Name: name}, n))
	if verb == "set" {
		m.networks[name].Spec.NamespaceSelector = n.Spec.NamespaceSelector
		return nil
	}
	created := client.MergeFrom(n.DeepCopy())
	addOwnSettings(n)
	m.networks[name] = &appliedNetwork{network: n}
	return m.Patch(m.t.Context(), n, created)
}
