// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"
)

func ofKind(t *testing.T, rendered *Rendered, kind string) []*unstructured.Unstructured {
	return slices.DeleteFunc(objects(t, rendered.YAML()), func(o *unstructured.Unstructured) bool { return o.GetKind() != kind })
}

func agentPod(t *testing.T, rendered *Rendered) corev1.PodSpec {
	var daemonSet appsv1.DaemonSet
	require.NoError(t, runtime.DefaultUnstructuredConverter.FromUnstructured(ofKind(t, rendered, "DaemonSet")[0].Object, &daemonSet))
	return daemonSet.Spec.Template.Spec
}

func renderPlatform(t *testing.T, name string, opts Options) *Rendered {
	data, err := os.ReadFile(filepath.Join(chartDir, "platforms", name+".yaml"))
	require.NoError(t, err)
	values := enabled()
	require.NoError(t, yaml.Unmarshal(data, &values))
	require.NoError(t, unstructured.SetNestedField(values, true, "amdHostDevice", "enabled"))
	return render(t, values, opts)
}

func TestPlatforms(t *testing.T) {
	hostPaths := map[string][]string{
		"k3s":       {"/var/lib/rancher/k3s/data/cni", "/var/lib/kubelet/plugins/networkdriver.cilium.io"},
		"rke2":      {"/opt/cni/bin", "/var/lib/kubelet/plugins/networkdriver.cilium.io"},
		"k0s":       {"/var/lib/k0s/kubelet/plugins/networkdriver.cilium.io", "/var/lib/k0s/kubelet/plugins_registry"},
		"microk8s":  {"/var/snap/microk8s/common/var/lib/kubelet/plugins/networkdriver.cilium.io", "/var/snap/microk8s/current/opt/cni/bin"},
		"talos":     {"/run/cdi"},
		"gke-cos":   {"/var/lib/google/cilium-network-driver", "/home/kubernetes/bin"},
		"openshift": {"/var/lib/cni/bin"},

		"eks-overlay": {"/var/lib/kubelet/plugins/networkdriver.cilium.io"},
	}
	files, err := os.ReadDir(filepath.Join(chartDir, "platforms"))
	require.NoError(t, err)
	require.Len(t, files, len(hostPaths))
	for name, want := range hostPaths {
		var mounted []string
		for _, volume := range agentPod(t, renderPlatform(t, name, Options{})).Volumes {
			if volume.HostPath != nil {
				mounted = append(mounted, volume.HostPath.Path)
			}
		}
		require.Subset(t, mounted, want, name)
	}

	gke := Options{Kubernetes: "v1.34.4-gke.100"}
	require.Contains(t, render(t, enabled(), gke).Notes, "agent.gateHook.hostDir")
	require.NotContains(t, renderPlatform(t, "gke-cos", gke).Notes, "agent.gateHook.hostDir")
}

func TestOperatorOnHostNetwork(t *testing.T) {
	values := func(operator string) map[string]any {
		all := enabled()
		require.NoError(t, yaml.Unmarshal([]byte("{multusAnnotations: {enabled: true}, securityContextConstraints: true, "+
			"operator: {hostNetwork: true, "+operator+"}}"), &all))
		return all
	}
	rendered := render(t, values("healthPort: 9974, prometheus: {enabled: false}"), Options{})
	var deployment appsv1.Deployment
	require.NoError(t, runtime.DefaultUnstructuredConverter.FromUnstructured(ofKind(t, rendered, "Deployment")[0].Object, &deployment))
	pod := deployment.Spec.Template.Spec
	require.True(t, pod.HostNetwork)
	require.Contains(t, pod.Containers[0].Ports, corev1.ContainerPort{Name: "webhook", ContainerPort: 9443, Protocol: "TCP"})
	require.Subset(t, ofKind(t, rendered, "SecurityContextConstraints")[1].Object,
		map[string]any{"allowHostNetwork": true, "allowHostPorts": true})

	for operator, want := range map[string]string{
		"prometheus: {port: 9973}":                   "port 9234 belongs to Cilium's operator; set operator.healthPort",
		"healthPort: 9974":                           "port 9963 belongs to Cilium's operator; set operator.prometheus.port",
		"healthPort: 9974, prometheus: {port: 9972}": "port 9972 belongs to the driver's agent",

		"healthPort: 9974, prometheus: {port: 9973}, map: {enabled: true}": "could read the device map",
	} {
		_, err := Render(values(operator), Options{})
		require.ErrorContains(t, err, want)
	}
}

// With --reuse-values, Helm has no default for a value that the earlier release lacked. A null has the same effect.
func TestValuesOfEarlierReleases(t *testing.T) {
	values := enabled()
	values["networkPolicy"] = map[string]any{"enabled": true, "installCRD": nil}
	values["operator"] = map[string]any{"hostNetwork": nil}
	values["securityContextConstraints"] = true
	require.Contains(t, string(render(t, values, Options{}).YAML()), "name: multi-networkpolicies.k8s.cni.cncf.io")
}

func TestSecurityContextConstraintsAllowTheAgent(t *testing.T) {
	rendered := renderPlatform(t, "openshift", Options{Namespace: "networking"})
	all := ofKind(t, rendered, "SecurityContextConstraints")
	require.Len(t, all, 2)
	scc := all[0].Object
	pod := agentPod(t, rendered)
	require.ElementsMatch(t, []string{"system:serviceaccount:networking:" + pod.ServiceAccountName}, scc["users"])
	require.Equal(t, pod.HostPID, scc["allowHostPID"])
	require.Equal(t, pod.HostNetwork, scc["allowHostNetwork"])
	require.Nil(t, pod.SecurityContext.AppArmorProfile)
	for _, capability := range pod.Containers[0].SecurityContext.Capabilities.Add {
		require.Contains(t, scc["allowedCapabilities"], string(capability))
	}
	for _, volume := range pod.Volumes {
		source, err := runtime.DefaultUnstructuredConverter.ToUnstructured(&volume.VolumeSource)
		require.NoError(t, err)
		for kind := range source {
			require.Contains(t, scc["volumes"], kind)
		}
	}
}

// Argo CD renders the chart without lookup, and passes the kinds that the cluster serves.
func TestGitOps(t *testing.T) {
	const stub = "ciliumnodes.cilium.io"
	values := enabled()
	values["ciliumNodes"] = map[string]any{"create": true}
	crds := func(served ...string) (names []string) {
		for _, crd := range ofKind(t, render(t, values, Options{APIVersions: served}), "CustomResourceDefinition") {
			require.Subset(t, crd.GetAnnotations(), map[string]string{
				"helm.sh/resource-policy": "keep", "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
				"kustomize.toolkit.fluxcd.io/prune": "disabled",
			}, crd.GetName())
			names = append(names, crd.GetName())
		}
		return names
	}
	const nodeConfig = "cilium.io/v2alpha1/CiliumNetworkDriverNodeConfig"
	installed := []string{nodeConfig, "cilium.io/v2alpha1/CiliumNetworkDriverAddress", "cilium.io/v2/CiliumNode"}
	require.Contains(t, crds(), stub)
	require.Equal(t, crds(), crds(installed...), "the second sync changes nothing")
	require.NotContains(t, crds(append(installed, "cilium.io/v2/CiliumEndpoint")...), stub, "Cilium was installed later")
	require.Equal(t, crds(), crds(nodeConfig), "the CRDs of Cilium 1.21 are replaced")
}

// testBesideCilium checks what the chart learns from Cilium's objects.
func (c *cluster) testBesideCilium(t *testing.T) {
	const name = "ciliumnetworkdrivernodeconfigs.cilium.io"
	require.NoError(t, c.apply(t, "", metav1.PatchOptions{}, object(t, `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %s, labels: {io.cilium.k8s.crd.schema.version: 1.34.11}}
spec:
  group: cilium.io
  names: {kind: CiliumNetworkDriverNodeConfig, plural: ciliumnetworkdrivernodeconfigs}
  scope: Cluster
  versions: [{name: v2alpha1, served: true, storage: true, subresources: {}, schema: {openAPIV3Schema: {type: object}}}]`, name)))
	require.Contains(t, string(render(t, enabled(), Options{Cluster: c.config}).YAML()), "\n  name: "+name)
	require.NoError(t, c.objects.Resource(definitionResource).Delete(t.Context(), name, metav1.DeleteOptions{}))
	require.Eventually(t, func() bool {
		_, err := c.objects.Resource(definitionResource).Get(t.Context(), name, metav1.GetOptions{})
		return apierrors.IsNotFound(err)
	}, time.Minute, 100*time.Millisecond)

	configs := c.CoreV1().ConfigMaps("kube-system")
	for vlans, all := range map[string]bool{"10 4000": false, "0": true} {
		_, err := configs.Create(t.Context(), &corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{Name: "cilium-config"}, Data: map[string]string{"vlan-bpf-bypass": vlans},
		}, metav1.CreateOptions{})
		require.NoError(t, err)
		rendered := render(t, enabled(), Options{Cluster: c.config}).YAML()
		require.Equal(t, all, bytes.Contains(rendered, []byte(`cilium-vlan-bypass: "true"`)), vlans)
		require.NoError(t, configs.Delete(t.Context(), "cilium-config", metav1.DeleteOptions{}))
	}
}
