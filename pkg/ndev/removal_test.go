// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

// After an upgrade to Cilium's own chart, the CRDs and the NodeConfigs' last status are all that is left of the driver.
func TestCommandsNameAnUpgradeThatRemovedTheDriver(t *testing.T) {
	api := newFakeAPI(t, "testdata/networks.yaml")
	api.allowsUnpaged = true
	add := func(resource, text string) {
		object := &unstructured.Unstructured{}
		require.NoError(t, yaml.Unmarshal([]byte(text), object))
		api.objects[resource] = append(api.objects[resource], object)
	}
	add("pods", "{apiVersion: v1, kind: Pod, metadata: {namespace: default, name: waiting}}")
	add("customresourcedefinitions", `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {
  name: ciliumnetworkdrivernodeconfigs.cilium.io, labels: {networkdriver.cilium.io/inside: cilium}, annotations: {
  meta.helm.sh/release-name: cni, meta.helm.sh/release-namespace: net, networkdriver.cilium.io/chart: oci://a --version 1}}}`)
	printed := func(command string) string {
		out, warnings, _ := api.run(strings.Fields(command)...) // "pod" fails if it finds something.
		return strings.Join(strings.Fields(out+warnings), " ")
	}
	commands := []string{"", "list", "describe lan", "pod default/waiting"}
	for _, command := range commands {
		require.Regexp(t, "Cilium's own chart.*helm upgrade cni oci://a --version 1 -n net ", printed(command), command)
	}
	api.objects["customresourcedefinitions"][0].SetAnnotations(nil)
	require.Contains(t, printed(""), "where you define Cilium's release")

	add("clusterroles", "{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: cilium-network-driver}}")
	for _, command := range commands {
		require.NotContains(t, printed(command), "Cilium's own chart", command)
	}
}
