// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

func (c *cluster) testWorkloadPolicies(t *testing.T) {
	c.install(t, enabled(), Options{})
	require.NoError(t, c.apply(t, "", metav1.PatchOptions{},
		object(t, "{apiVersion: v1, kind: ServiceAccount, metadata: {namespace: networking, name: default}}")))
	t.Run("NodeName", c.testNodeNamePolicy)
	t.Run("FixedAddresses", c.testFixedAddressesPolicy)
	t.Run("NetworkChanges", c.testNetworkChangesPolicy)
}

func (c *cluster) testNodeNamePolicy(t *testing.T) {
	var warnings strings.Builder
	config := rest.CopyConfig(c.config)
	config.WarningHandler = rest.NewWarningWriter(&warnings, rest.WarningWriterOptions{})
	create := func(node, initLimits, limits string) error {
		pod := object(t, `{apiVersion: v1, kind: Pod, metadata: {namespace: networking, name: a}, spec: {nodeName: %q,
  initContainers: [{name: a, image: a, resources: {limits: {%s}}}],
  containers: [{name: b, image: a, resources: {limits: {%s}}}]}}`, node, initLimits, limits)
		warnings.Reset()
		_, err := c.resource(t, dynamic.NewForConfigOrDie(config), pod).
			Create(t.Context(), pod, metav1.CreateOptions{DryRun: dryRun})
		return err
	}
	const selects = `selectors: [{cel: {expression: 'device.driver == "%s"'}}]`
	for name, class := range map[string][2]string{
		"vf":        {"", fmt.Sprintf(selects, "networkdriver.cilium.io")},
		"tagged":    {"", "config: [{opaque: {driver: networkdriver.cilium.io, parameters: {vlan: 7}}}]"},
		"gpu":       {"", fmt.Sprintf(selects, "networkdriver.cilium.io.example.com")},
		"converted": {"networkdriver.cilium.io/nad-device: a", fmt.Sprintf(selects, "networkdriver.cilium.io")},
	} {
		require.NoError(t, c.apply(t, "", metav1.PatchOptions{}, object(t, `{apiVersion: resource.k8s.io/v1, kind: DeviceClass,
  metadata: {name: %s, annotations: {%s}}, spec: {extendedResourceName: example.com/%[1]s, %[3]s}}`, name, class[0], class[1])))
	}
	const lan = "networkdriver.cilium.io/lan: 1"
	for _, limits := range [][2]string{
		{"", lan}, {lan, ""}, {"", "deviceclass.resource.kubernetes.io/lan.networkdriver.cilium.io: 1"},
		{"", "example.com/vf: 1"}, {"example.com/tagged: 1", ""}, {"", "deviceclass.resource.kubernetes.io/vf: 1"},
	} {
		waitDenied(t, func() error { return create("worker1", limits[0], limits[1]) },
			"nodeSelector: {kubernetes.io/hostname: worker1}")
	}
	require.Eventually(t, func() bool { // A device plugin may still serve this name.
		return create("worker1", "", "example.com/converted: 1") == nil && strings.Contains(warnings.String(), "nodeSelector")
	}, testTimeout, 50*time.Millisecond)
	require.NoError(t, create("", lan, "example.com/vf: 1"))
	require.NoError(t, create("worker1", "", "cpu: 1, example.com/gpu: 1, networkdriver.cilium.io/lan: 0"))
	require.Empty(t, warnings.String())

	t.Log("A class with the label of a generated class is no parameter. It gets a warning if its names need a check.")
	classes := kubernetes.NewForConfigOrDie(config).ResourceV1().DeviceClasses()
	generated := blueprint.Access{Network: "generated", Driver: v2alpha1.DefaultDriverName, Pools: []string{"a"}}.Class()
	_, err := classes.Create(t.Context(), generated, metav1.CreateOptions{DryRun: dryRun})
	require.NoError(t, err)
	require.Empty(t, warnings.String())
	require.ErrorContains(t, create("worker1", "", "example.com/vf: 1"), "the label "+labels.FormatLabels(generated.Labels))
	vf, err := classes.Get(t.Context(), "vf", metav1.GetOptions{})
	require.NoError(t, err)
	vf.Labels = generated.Labels
	_, err = classes.Update(t.Context(), vf, metav1.UpdateOptions{})
	require.NoError(t, err)
	require.Contains(t, warnings.String(), "will run without the network")
	require.Eventually(t, func() bool { return create("worker1", "", "example.com/vf: 1") == nil },
		testTimeout, 50*time.Millisecond)
}

func (c *cluster) testFixedAddressesPolicy(t *testing.T) {
	warnings := func(annotations, spec string) string {
		var out strings.Builder
		config := rest.CopyConfig(c.config)
		config.WarningHandler = rest.NewWarningWriter(&out, rest.WarningWriterOptions{})
		deployment := object(t, `{apiVersion: apps/v1, kind: Deployment, metadata: {namespace: networking, name: a},
  spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}, annotations: {%s}},
  spec: {containers: [{name: a, image: a}]}}, %s}}`, annotations, spec)
		_, err := c.resource(t, dynamic.NewForConfigOrDie(config), deployment).
			Create(t.Context(), deployment, metav1.CreateOptions{DryRun: dryRun})
		assert.NoError(t, err)
		return out.String()
	}
	const address = "lan.networkdriver.cilium.io/address: 192.0.2.7"
	require.Eventually(t, func() bool { return strings.Contains(warnings(address, ""), "Recreate") },
		testTimeout, 50*time.Millisecond)
	assert.Contains(t, warnings("lan.networkdriver.cilium.io/mac: a", "strategy: {rollingUpdate: {maxSurge: 1}}"),
		"Recreate")
	assert.Contains(t, warnings(address, "replicas: 2, strategy: {type: Recreate}"), "spec.replicas to 1")
	assert.Empty(t, warnings(address, "strategy: {type: Recreate}"))
	assert.Empty(t, warnings(address, "strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}"))
	assert.Empty(t, warnings("", "replicas: 2"))
	assert.Empty(t, warnings(`a: b, lan.networkdriver.cilium.io/address: ""`, ""))
}

func (c *cluster) testNetworkChangesPolicy(t *testing.T) {
	var out strings.Builder
	config := rest.CopyConfig(c.config)
	config.WarningHandler = rest.NewWarningWriter(&out, rest.WarningWriterOptions{})
	network := object(t, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: live},
  spec: {namespaceSelector: {}, deviceClass: {}, device: {macvlan: {ifName: eth1}}, vlan: 7,
  subnets: [{cidr: 10.9.0.0/29}]}}`)
	require.NoError(t, c.apply(t, "", metav1.PatchOptions{}, network))
	networks := c.resource(t, dynamic.NewForConfigOrDie(config), network)
	warnings := func(spec string) string {
		out.Reset()
		_, err := networks.Patch(t.Context(), "live", kubetypes.MergePatchType, []byte(`{"spec": {`+spec+`}}`),
			metav1.PatchOptions{DryRun: dryRun})
		assert.NoError(t, err)
		return out.String()
	}
	setClaims := func(n int) {
		_, err := networks.Patch(t.Context(), "live", kubetypes.MergePatchType,
			fmt.Appendf(nil, `{"status": {"claims": %d}}`, n), metav1.PatchOptions{}, "status")
		require.NoError(t, err)
	}
	deletionWarnings := func() string {
		out.Reset()
		assert.NoError(t, networks.Delete(t.Context(), "live", metav1.DeleteOptions{DryRun: dryRun}))
		return out.String()
	}
	setClaims(1)
	require.Eventually(t, func() bool { return strings.Contains(deletionWarnings(), "create the network live again") },
		testTimeout, 50*time.Millisecond)
	require.Eventually(t, func() bool { return strings.Contains(warnings(`"vlan": 8`), "keep their VLAN,") },
		testTimeout, 50*time.Millisecond)
	assert.Contains(t, warnings(`"mtu": 9000, "subnets": [{"cidr": "10.9.0.0/24"}]`), "keep their MTU and subnet,")
	assert.Contains(t, warnings(`"device": {"macvlan": {"ifName": "eth2"}}`), "keep their device,")
	assert.Empty(t, warnings(`"subnets": [{"cidr": "10.9.0.0/29"}, {"cidr": "10.9.1.0/24"}]`))
	setClaims(0)
	require.Eventually(t, func() bool { return warnings(`"vlan": 8`) == "" }, testTimeout, 50*time.Millisecond)
	assert.Empty(t, deletionWarnings())

	_, err := networks.Patch(t.Context(), "live", kubetypes.MergePatchType,
		[]byte(`{"spec": {"device": {"macvlan": null}, "subnets": null, "dhcp": {}}}`), metav1.PatchOptions{})
	require.NoError(t, err)
	assert.Contains(t, warnings(`"vlan": 8`), "keep their VLAN,", "the status counts no leases")
	assert.Contains(t, deletionWarnings(), "any running pods")
	assert.Contains(t, warnings(`"device": {"macvlan": {"ifName": "eth2"}}`), "keep their device,")
	assert.Empty(t, warnings(`"device": {"macvlan": {"ifName": "default"}}`))
}
