// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

var (
	definitionResource = schema.GroupVersionResource{Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions"}
	sliceResource      = schema.GroupVersionResource{Group: "resource.k8s.io", Version: "v1", Resource: "resourceslices"}
	claimResource      = schema.GroupVersionResource{Group: "resource.k8s.io", Version: "v1", Resource: "resourceclaims"}
	templateResource   = schema.GroupVersionResource{Group: "resource.k8s.io", Version: "v1", Resource: "resourceclaimtemplates"}
	classResource      = schema.GroupVersionResource{Group: "resource.k8s.io", Version: "v1", Resource: "deviceclasses"}
	nodeConfigResource = v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.NodeConfigResource)
	ciliumNodeResource = schema.GroupVersionResource{Group: "cilium.io", Version: "v2", Resource: "ciliumnodes"}
)

var dryRun = []string{metav1.DryRunAll}

// object decodes a YAML document.
func object(t testing.TB, format string, args ...any) *unstructured.Unstructured {
	t.Helper()
	o := &unstructured.Unstructured{}
	require.NoError(t, yaml.Unmarshal(fmt.Appendf(nil, format, args...), &o.Object))
	return o
}

func slice(t *testing.T, name, driver, pool, where string) *unstructured.Unstructured {
	t.Helper()
	return object(t, `
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: %s}
spec:
  driver: %s
  %s
  pool: {name: %s, generation: 1, resourceSliceCount: 1}
  devices: []
`, name, driver, where, pool)
}

func createSlice(t *testing.T, client dynamic.Interface, name, node string, dryRun ...string) error {
	t.Helper()
	_, err := client.Resource(sliceResource).Create(t.Context(),
		slice(t, name, v2alpha1.DefaultDriverName, node+"/a-pool", "nodeName: "+node), metav1.CreateOptions{DryRun: dryRun})
	return err
}

// address returns an Address object of a device on the node.
func address(t *testing.T, node string) *unstructured.Unstructured {
	return object(t, `
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverAddress
metadata: {name: storage.192.0.2.10}
spec: {network: storage, address: 192.0.2.10, node: %s, namespace: default, claim: {name: c, uid: u}, pod: {name: p, uid: v}, request: net, device: vf1}
`, node)
}

// reserved returns a reserved Address object with its own name.
func reserved(t *testing.T, addr, node string) *unstructured.Unstructured {
	o := address(t, node)
	o.SetName("storage." + addr)
	require.NoError(t, unstructured.SetNestedField(o.Object, addr, "spec", "address"))
	require.NoError(t, unstructured.SetNestedMap(o.Object, map[string]any{"claim": "net", "request": "net", "ordinal": int64(0)}, "spec", "reservation"))
	return o
}

// updateAddress changes the node and the state of an address with the client.
func (c *cluster) updateAddress(t *testing.T, client dynamic.Interface, addr, node string, released bool, dryRun ...string) error {
	t.Helper()
	addresses := v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.AddressResource)
	o, err := c.objects.Resource(addresses).Get(t.Context(), "storage."+addr, metav1.GetOptions{})
	require.NoError(t, err)
	require.NoError(t, unstructured.SetNestedField(o.Object, node, "spec", "node"))
	if released {
		require.NoError(t, unstructured.SetNestedField(o.Object, v2alpha1.AddressReleased, "spec", "state"))
		require.NoError(t, unstructured.SetNestedField(o.Object, "2026-01-02T03:04:05Z", "spec", "releasedAt"))
	} else {
		require.NoError(t, unstructured.SetNestedField(o.Object, v2alpha1.AddressInUse, "spec", "state"))
		unstructured.RemoveNestedField(o.Object, "spec", "releasedAt")
	}
	_, err = client.Resource(addresses).Update(t.Context(), o, metav1.UpdateOptions{DryRun: dryRun})
	return err
}

// claim makes a claim that is allocated on a node, with devices of two drivers.
func (c *cluster) claim(t *testing.T, name, node string) *unstructured.Unstructured {
	t.Helper()
	claims := c.objects.Resource(claimResource).Namespace("default")
	made, err := claims.Create(t.Context(), object(t, `
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: %s, namespace: default}
spec:
  devices:
    requests:
    - {name: net, exactly: {deviceClassName: net}}
    - {name: gpu, exactly: {deviceClassName: gpu}}
    config:
    - requests: [net]
      opaque:
        driver: networkdriver.cilium.io
        parameters: {vlan: 5, podIfName: net1}
`, name), metav1.CreateOptions{})
	require.NoError(t, err)
	if node == "" {
		return made
	}
	made.Object["status"] = object(t, `
allocation:
  devices:
    results:
    - {request: net, driver: networkdriver.cilium.io, pool: %[1]s/a-pool, device: vf1}
    - {request: gpu, driver: gpu.example.com, pool: %[1]s, device: gpu1}
    config:
    - source: FromClaim
      requests: [net]
      opaque:
        driver: networkdriver.cilium.io
        parameters: {vlan: 5, podIfName: net1}
  nodeSelector:
    nodeSelectorTerms:
    - matchFields:
      - {key: metadata.name, operator: In, values: [%[1]s]}
reservedFor:
- {resource: pods, name: a-pod, uid: a-uid}
`, node).Object
	made, err = claims.UpdateStatus(t.Context(), made, metav1.UpdateOptions{})
	require.NoError(t, err)
	return made
}

// applyDevices applies entries to a claim's status as the agent does.
func applyDevices(t *testing.T, client dynamic.Interface, claim *unstructured.Unstructured, devices string, dryRun ...string) error {
	t.Helper()
	o := object(t, `
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: %s, namespace: default, uid: %s}
status: {devices: %s}
`, claim.GetName(), claim.GetUID(), devices)
	data, err := json.Marshal(o)
	require.NoError(t, err)
	_, err = client.Resource(claimResource).Namespace("default").Patch(t.Context(), claim.GetName(), types.ApplyPatchType, data,
		metav1.PatchOptions{FieldManager: v2alpha1.DefaultDriverName + "/a-node", Force: ptr.To(true), DryRun: dryRun}, "status")
	return err
}

func patchStatus(t *testing.T, client dynamic.Interface, node string, dryRun ...string) error {
	t.Helper()
	_, err := client.Resource(nodeConfigResource).Patch(t.Context(), node, types.MergePatchType, []byte(`{"status":{"devices":3}}`),
		metav1.PatchOptions{DryRun: dryRun}, "status")
	return err
}

func createCiliumNode(t *testing.T, client dynamic.Interface, node string, dryRun ...string) error {
	t.Helper()
	_, err := client.Resource(ciliumNodeResource).Create(t.Context(),
		object(t, "{apiVersion: cilium.io/v2, kind: CiliumNode, metadata: {name: %s}}", node), metav1.CreateOptions{DryRun: dryRun})
	return err
}

// testPolicies writes as agents do. Allowed writes use the chart's RBAC permissions. Forbidden writes use all
// permissions, so that only the policies can refuse them.
func (c *cluster) testPolicies(t *testing.T) {
	values := enabled()
	values["ciliumNodes"] = map[string]any{"create": true}
	c.install(t, values, Options{})
	for _, node := range []string{"worker1", "worker2"} {
		_, err := c.objects.Resource(nodeConfigResource).Create(t.Context(), object(t,
			"{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNodeConfig, metadata: {name: %s}, spec: {}}", node), metav1.CreateOptions{})
		require.NoError(t, err)
	}
	agent := c.agentClient(t, "kube-system", "cilium-network-driver", "worker1")
	waitDenied(t, func() error { return createSlice(t, agent, "probe", "worker2", dryRun...) }, "the agent of node worker1 may not write the ResourceSlice of node worker2")
	waitDenied(t, func() error { return patchStatus(t, agent, "worker2", dryRun...) },
		"the agent of node worker1 may not write the CiliumNetworkDriverNodeConfig of node worker2")
	waitDenied(t, func() error {
		_, err := agent.Resource(v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.AddressResource)).
			Create(t.Context(), address(t, "worker2"), metav1.CreateOptions{DryRun: dryRun})
		return err
	}, "the agent of node worker1 may not write an address")

	own := c.claim(t, "own", "worker1")
	foreign := c.claim(t, "foreign", "worker2")
	free := c.claim(t, "free", "")
	ourEntry := "[{driver: networkdriver.cilium.io, pool: worker1/a-pool, device: vf1, data: {a: b}}]"
	t.Run("Accepted", func(t *testing.T) {
		require.NoError(t, createSlice(t, agent, "own", "worker1"))
		slices := agent.Resource(sliceResource)
		present, err := c.objects.Resource(sliceResource).Get(t.Context(), "own", metav1.GetOptions{})
		require.NoError(t, err)
		present.SetLabels(map[string]string{"a": "b"})
		_, err = slices.Update(t.Context(), present, metav1.UpdateOptions{})
		require.NoError(t, err)
		require.NoError(t, slices.Delete(t.Context(), "own", metav1.DeleteOptions{}))
		require.NoError(t, patchStatus(t, agent, "worker1"))
		require.NoError(t, createCiliumNode(t, agent, "worker1"))
		addresses := v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.AddressResource)
		_, err = agent.Resource(addresses).Create(t.Context(), address(t, "worker1"), metav1.CreateOptions{})
		require.NoError(t, err)
		require.NoError(t, agent.Resource(addresses).Delete(t.Context(), "storage.192.0.2.10", metav1.DeleteOptions{}))
		_, err = c.objects.Resource(addresses).Create(t.Context(), address(t, "worker2"), metav1.CreateOptions{})
		require.NoError(t, err)
		for _, addr := range []string{"192.0.2.20", "192.0.2.21"} {
			_, err = c.objects.Resource(addresses).Create(t.Context(), reserved(t, addr, "worker2"), metav1.CreateOptions{})
			require.NoError(t, err)
		}
		require.NoError(t, c.updateAddress(t, c.objects, "192.0.2.20", "worker2", true))
		require.ErrorContains(t, c.updateAddress(t, agent, "192.0.2.21", "worker1", false), "an address that is InUse is its device's until it is Released")
		require.NoError(t, c.updateAddress(t, agent, "192.0.2.20", "worker1", false), "taken over")
		require.NoError(t, c.updateAddress(t, agent, "192.0.2.20", "worker1", true), "released")
		require.NoError(t, c.updateAddress(t, c.objects, "192.0.2.20", "worker2", false))
		require.NoError(t, c.updateAddress(t, c.objects, "192.0.2.20", "worker2", true))
		c.checkSharedAddress(t, agent)
		c.checkServiceAddress(t, agent)
		require.NoError(t, applyDevices(t, agent, own, ourEntry))
		require.NoError(t, applyDevices(t, agent, own, "[]"), "and back")
		require.NoError(t, applyDevices(t, agent, own, ourEntry))
		written, err := c.objects.Resource(claimResource).Namespace("default").Get(t.Context(), own.GetName(), metav1.GetOptions{})
		require.NoError(t, err)
		unstructured.RemoveNestedField(written.Object, "status", "devices")
		_, err = agent.Resource(claimResource).Namespace("default").UpdateStatus(t.Context(), written, metav1.UpdateOptions{})
		require.NoError(t, err, "and back by an update")
		require.NoError(t, applyDevices(t, agent, free, "[]"), "nothing to take back")
	})

	_, err := c.RbacV1().ClusterRoleBindings().Create(t.Context(), &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "everything"},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "everything"},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: "kube-system", Name: "cilium-network-driver"}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	_, err = c.RbacV1().ClusterRoles().Create(t.Context(), &rbacv1.ClusterRole{
		ObjectMeta: metav1.ObjectMeta{Name: "everything"},
		Rules:      []rbacv1.PolicyRule{{APIGroups: []string{"*"}, Resources: []string{"*"}, Verbs: []string{"*"}}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	require.NoError(t, createSlice(t, c.objects, "foreign", "worker2"))
	unbound := c.agentClient(t, "kube-system", "cilium-network-driver", "")
	create := func(client dynamic.Interface, o *unstructured.Unstructured) error {
		_, err := client.Resource(sliceResource).Create(t.Context(), o, metav1.CreateOptions{DryRun: dryRun})
		return err
	}
	for name, test := range map[string]struct {
		try  func() error
		want string
	}{
		"slice of all nodes": {
			func() error {
				return create(agent, slice(t, "x", v2alpha1.DefaultDriverName, "worker1/a-pool", "allNodes: true"))
			},
			"may not write the ResourceSlice of no single node",
		},
		"slice of another driver": {
			func() error {
				return create(agent, slice(t, "x", "gpu.example.com", "worker1/a-pool", "nodeName: worker1"))
			},
			"spec.driver: gpu.example.com is not among the chart's driverNames, which are networkdriver.cilium.io",
		},
		"slice whose devices choose their nodes": {
			func() error {
				return create(agent, slice(t, "x", v2alpha1.DefaultDriverName, "worker1/a-pool", "perDeviceNodeSelection: true"))
			},
			"may not write the ResourceSlice of no single node",
		},
		// The scheduler identifies a pool by driver and name. A newer generation, or a device with the same name, would
		// hide the other node's devices.
		"slice in another node's pool": {
			func() error {
				return create(agent, slice(t, "x", v2alpha1.DefaultDriverName, "worker2/a-pool", "nodeName: worker1"))
			},
			"spec.pool.name: the agent of node worker1 may not write worker2/a-pool, for the names of its pools begin with worker1/",
		},
		"slice in the pool of a node with a longer name": {
			func() error {
				return create(agent, slice(t, "x", v2alpha1.DefaultDriverName, "worker10/a-pool", "nodeName: worker1"))
			},
			"spec.pool.name: the agent of node worker1 may not write worker10/a-pool",
		},
		"apply another node's slice": {
			func() error {
				_, err := agent.Resource(sliceResource).Apply(t.Context(), "x",
					slice(t, "x", v2alpha1.DefaultDriverName, "worker2/a-pool", "nodeName: worker2"), metav1.ApplyOptions{FieldManager: "x", DryRun: dryRun})
				return err
			},
			"the agent of node worker1 may not write the ResourceSlice of node worker2",
		},
		"delete all slices": {
			func() error {
				return agent.Resource(sliceResource).DeleteCollection(t.Context(), metav1.DeleteOptions{DryRun: dryRun}, metav1.ListOptions{})
			},
			"the agent of node worker1 may not write the ResourceSlice of node worker2",
		},
		"delete another node's slice": {
			func() error {
				return agent.Resource(sliceResource).Delete(t.Context(), "foreign", metav1.DeleteOptions{DryRun: dryRun})
			},
			"the agent of node worker1 may not write the ResourceSlice of node worker2",
		},
		"update another node's slice": {
			func() error {
				_, err := agent.Resource(sliceResource).Patch(t.Context(), "foreign", types.MergePatchType, []byte(`{"metadata":{"labels":{"a":"b"}}}`),
					metav1.PatchOptions{DryRun: dryRun})
				return err
			},
			"the agent of node worker1 may not write the ResourceSlice of node worker2",
		},
		"token of no node": {
			func() error { return createSlice(t, unbound, "x", "worker1", dryRun...) },
			"has to use a token that is bound to its node",
		},
		"spec of another node's config": {
			func() error {
				_, err := agent.Resource(nodeConfigResource).Patch(t.Context(), "worker2", types.MergePatchType, []byte(`{"spec":{"driverName":"a.b"}}`),
					metav1.PatchOptions{DryRun: dryRun})
				return err
			},
			"may not write the CiliumNetworkDriverNodeConfig of node worker2",
		},
		"delete another node's config": {
			func() error {
				return agent.Resource(nodeConfigResource).Delete(t.Context(), "worker2", metav1.DeleteOptions{DryRun: dryRun})
			},
			"may not write the CiliumNetworkDriverNodeConfig of node worker2",
		},
		"another CiliumNode by a generated name": {
			func() error {
				_, err := agent.Resource(ciliumNodeResource).Create(t.Context(),
					object(t, "{apiVersion: cilium.io/v2, kind: CiliumNode, metadata: {generateName: worker1}}"), metav1.CreateOptions{DryRun: dryRun})
				return err
			},
			"may not write the CiliumNode of node worker1",
		},
		"another CiliumNode": {
			func() error { return createCiliumNode(t, agent, "worker2", dryRun...) },
			"may not write the CiliumNode of node worker2",
		},
		"address of another node": {
			func() error {
				_, err := agent.Resource(v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.AddressResource)).Create(t.Context(), address(t, "worker2"), metav1.CreateOptions{DryRun: dryRun})
				return err
			},
			"spec.node: the agent of node worker1 may not write an address of node worker2",
		},
		"prefixes of another node": {
			func() error {
				set := object(t, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverPrefixSet,
  metadata: {name: fabric.worker2}, spec: {network: fabric, node: worker2}}`)
				_, err := agent.Resource(v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.PrefixSetResource)).
					Create(t.Context(), set, metav1.CreateOptions{DryRun: dryRun})
				return err
			},
			"spec.node: the agent of node worker1 may not write the prefixes of node worker2",
		},
		"delete an address of another node": {
			func() error {
				return agent.Resource(v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.AddressResource)).Delete(t.Context(), "storage.192.0.2.10", metav1.DeleteOptions{DryRun: dryRun})
			},
			"spec.node: the agent of node worker1 may not write an address of node worker2",
		},
		"release an address of another node": {
			func() error { return c.updateAddress(t, agent, "192.0.2.21", "worker2", true, dryRun...) },
			"spec.node: the agent of node worker1 may not write an address of node worker2",
		},
		"take over an address for another node": {
			func() error { return c.updateAddress(t, agent, "192.0.2.20", "worker2", false, dryRun...) },
			"spec.node: the agent of node worker1 may not write an address of node worker2",
		},
		"delete an address that another node has released": {
			func() error {
				return agent.Resource(v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.AddressResource)).Delete(t.Context(), "storage.192.0.2.20", metav1.DeleteOptions{DryRun: dryRun})
			},
			"spec.node: the agent of node worker1 may not write an address of node worker2",
		},
		"claim of another node": {
			func() error {
				return applyDevices(t, agent, foreign, "[{driver: networkdriver.cilium.io, pool: worker2/a-pool, device: vf1}]", dryRun...)
			},
			"status.devices: the claim is not allocated on node worker1, whose agent may not write its status",
		},
		"entry of another driver": {
			func() error {
				return applyDevices(t, agent, own, "[{driver: gpu.example.com, pool: worker1, device: gpu1}]", dryRun...)
			},
			"may change entries of these drivers only: networkdriver.cilium.io",
		},
		"reservation": {
			func() error {
				changed, err := c.objects.Resource(claimResource).Namespace("default").Get(t.Context(), "own", metav1.GetOptions{})
				require.NoError(t, err)
				require.NoError(t, unstructured.SetNestedSlice(changed.Object, []any{map[string]any{"resource": "pods", "name": "b", "uid": "b"}}, "status", "reservedFor"))
				_, err = agent.Resource(claimResource).Namespace("default").UpdateStatus(t.Context(), changed, metav1.UpdateOptions{DryRun: dryRun})
				return err
			},
			"may change nothing of a claim but status.devices",
		},
	} {
		t.Run(name, func(t *testing.T) {
			c.skipUnknown(t, test.try)
			waitDenied(t, test.try, test.want)
		})
	}
	require.NoError(t, createSlice(t, c.objects, "by-somebody-else", "worker2", dryRun...), "the policies are about agents")
	require.NoError(t, c.RbacV1().ClusterRoleBindings().Delete(t.Context(), "everything", metav1.DeleteOptions{}))
	t.Run("Parameters", c.testParameters)
}
