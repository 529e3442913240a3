// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	manifests "github.com/cilium/networkdriver/install/kubernetes"
	"github.com/cilium/networkdriver/tools/cilium"
)

var pushedImages = cilium.Images{
	Agent:    "registry.example.com/cilium/cilium:v1.20.5-networkdriver-1",
	Operator: "registry.example.com/cilium/operator-generic:v1.20.5-networkdriver-1",
}

// ciliumChart is the directory of a chart of Cilium.
type ciliumChart string

// ciliumCharts returns Cilium's own chart, that of a prepared checkout, and that of "make push-cilium".
func ciliumCharts(t *testing.T) (own, prepared, pushed ciliumChart) {
	source, err := cilium.OpenSource(t.Context(), "", "../..")
	require.NoError(t, err)
	dirs := []string{t.TempDir(), t.TempDir()}
	for _, dir := range dirs {
		require.NoError(t, source.PrepareChart(dir))
	}
	require.NoError(t, cilium.SetOrigin(dirs[1], pushedImages, pushedChart))
	return ciliumChart(filepath.Join(source.Dir, cilium.ChartDir)), ciliumChart(dirs[0]), ciliumChart(dirs[1])
}

// try renders the chart as the release cilium. Hubble is off, because its certificates are random.
func (dir ciliumChart) try(t *testing.T, values string, opts Options) (*Rendered, error) {
	parsed := map[string]any{"hubble": map[string]any{"enabled": false}}
	require.NoError(t, yaml.Unmarshal([]byte(values), &parsed))
	opts.Release = "cilium"
	return renderChart(dir.load(t), parsed, opts)
}

func (dir ciliumChart) render(t *testing.T, values string, opts Options) *Rendered {
	t.Helper()
	rendered, err := dir.try(t, values, opts)
	require.NoError(t, err)
	return rendered
}

func named(t *testing.T, rendered *Rendered, kind, name string) *unstructured.Unstructured {
	t.Helper()
	all := ofKind(t, rendered, kind)
	i := slices.IndexFunc(all, func(o *unstructured.Unstructured) bool { return o.GetName() == name })
	require.GreaterOrEqual(t, i, 0, "no %s %s", kind, name)
	return all[i]
}

const (
	driverOn = "networkDriver: {enabled: true}"
	// allFeatures also has the values of Cilium that change how the driver joins its pods.
	allFeatures = `
prometheus: {enabled: true}
securityContext: {privileged: true}
serviceAccounts: {cilium: {name: agent}}
daemon: {runPath: /run/elsewhere}
extraHostPathMounts: [{name: cdi, hostPath: /var/run/cdi, mountPath: /var/run/cdi/}]
networkDriver:
  enabled: true
  amdHostDevice: {enabled: true}
  multusAnnotations: {enabled: true}
  networkPolicy: {enabled: true}`
)

func TestInsideCilium(t *testing.T) {
	own, prepared, pushed := ciliumCharts(t)

	t.Run("OffIsCiliumsOwn", func(t *testing.T) {
		for _, values := range []string{"", "{kubeProxyReplacement: true, rollOutCiliumPods: true, extraConfig: {a: b}}"} {
			want := own.render(t, values, Options{})
			require.Equal(t, want, prepared.render(t, values, Options{}))
			published := strings.NewReplacer("registry.example.com", "quay.io", "-networkdriver-1", "")
			got := string(pushed.render(t, values, Options{}).YAML())
			require.Contains(t, got, pushedImages.Operator)
			require.Equal(t, string(want.YAML()), published.Replace(got))
		}
	})

	t.Run("Pod", func(t *testing.T) {
		rendered := pushed.render(t, driverOn, Options{})
		require.Len(t, ofKind(t, rendered, "Deployment"), 1, "the driver adds no workload")
		pod, separate := agentPod(t, rendered), agentPod(t, render(t, enabled(), Options{}))
		require.True(t, pod.HostPID)
		require.Subset(t, pod.Containers[0].SecurityContext.Capabilities.Add,
			append(separate.Containers[0].SecurityContext.Capabilities.Add, "SYS_MODULE"))
		for _, v := range pod.Volumes {
			if strings.HasPrefix(v.Name, "network-driver-") && *v.HostPath.Type != corev1.HostPathDirectoryOrCreate {
				require.Contains(t, []string{"/sys/devices", "/sys/bus", "/sys/class/net"}, v.HostPath.Path, "not on every node")
			}
		}
		flags := named(t, rendered, "ConfigMap", "cilium-config").Object["data"].(map[string]any)
		require.Equal(t, "true", flags["enable-network-driver"])
		require.Equal(t, "/opt/cni/bin/cilium-network-driver-hook/networkdriver-hook", flags["gate-hook-path"])
		for flag, value := range named(t, own.render(t, "", Options{}), "ConfigMap", "cilium-config").Object["data"].(map[string]any) {
			require.Equal(t, value, flags[flag], flag)
		}
		require.NotContains(t, flags, "auto-create-cilium-node-resource")
	})

	t.Run("SecondInstallationTakesNoPermission", func(t *testing.T) {
		separate := render(t, valueSets(t)["full"], Options{})
		inside := pushed.render(t, allFeatures, Options{})
		for _, kind := range []string{"ClusterRoleBinding", "RoleBinding", "ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"} {
			require.NotEmpty(t, ofKind(t, inside, kind))
			for _, a := range ofKind(t, inside, kind) {
				for _, b := range ofKind(t, separate, kind) {
					require.NotEqual(t, a.GetName(), b.GetName(), kind)
				}
			}
		}
	})

	t.Run("FlagsRestartOnlyTheirProgram", func(t *testing.T) {
		before := pushed.render(t, driverOn, Options{})
		for value, restarts := range map[string]string{
			"operator: {refreshInterval: 1m}": "Deployment", "agent: {ciliumVLANBypass: true}": "DaemonSet",
		} {
			after := pushed.render(t, "networkDriver: {enabled: true, "+value+"}", Options{})
			for kind, name := range map[string]string{"DaemonSet": "cilium", "Deployment": "cilium-operator"} {
				require.Equal(t, kind != restarts, reflect.DeepEqual(named(t, before, kind, name), named(t, after, kind, name)),
					"%s after %s", kind, value)
			}
		}
	})

	t.Run("Platforms", func(t *testing.T) {
		files, err := os.ReadDir(filepath.Join(chartDir, "platforms"))
		require.NoError(t, err)
		for _, file := range files {
			values, err := os.ReadFile(filepath.Join(string(pushed), "platforms", file.Name()))
			require.NoError(t, err)
			var parsed struct {
				NetworkDriver map[string]any `json:"networkDriver"`
			}
			require.NoError(t, yaml.Unmarshal(values, &parsed))
			parsed.NetworkDriver["enabled"] = true
			parsed.NetworkDriver["multusAnnotations"] = map[string]bool{"enabled": true}
			require.NotContains(t, string(values), "multusAnnotations")
			values, err = yaml.Marshal(parsed)
			require.NoError(t, err)
			rendered := string(pushed.render(t, string(values), Options{}).YAML())
			if file.Name() == "k0s.yaml" {
				require.Contains(t, rendered, "/var/lib/k0s/kubelet/plugins_registry")
			}
		}
	})

	t.Run("Monitoring", func(t *testing.T) {
		const monitored = "networkDriver: {enabled: true, prometheus: {podMonitor: {enabled: true}, rules: {enabled: true}}}\n"
		rendered := pushed.render(t, monitored+"prometheus: {enabled: true}", Options{})
		for _, pod := range []*unstructured.Unstructured{
			named(t, rendered, "DaemonSet", "cilium"), named(t, rendered, "Deployment", "cilium-operator"),
		} {
			labels, _, _ := unstructured.NestedStringMap(pod.Object, "spec", "template", "metadata", "labels")
			monitor := named(t, rendered, "PodMonitor", strings.Replace(labels["app.kubernetes.io/name"], "-", "-network-driver-", 1))
			selector, _, _ := unstructured.NestedStringMap(monitor.Object, "spec", "selector", "matchLabels")
			require.NotEmpty(t, selector)
			require.Subset(t, labels, selector)
		}
		rendered = pushed.render(t, monitored+"prometheus: {enabled: true, serviceMonitor: {enabled: true, trustCRDsExist: true}}", Options{})
		require.Len(t, ofKind(t, rendered, "PodMonitor"), 1, "Cilium's own monitor has the agents")
		require.Contains(t, string(rendered.YAML()), "cilium-(network-driver-)?agent", "the job of that monitor")
	})

	t.Run("Refusals", func(t *testing.T) {
		for values, want := range map[string]string{
			driverOn + "\neni: {enabled: true}":                        "Cilium's operator for aws",
			"eni: {enabled: true}":                                     "Cilium's operator for aws",
			driverOn + "\nimage: {override: old}":                      "the values under image select old",
			driverOn + "\noperator: {image: {override: old}}":          "the values under operator.image select old",
			driverOn + "\nimage: {useDigest: true, digest: sha256:00}": "@sha256:00",
			"image: {tag: v1.20.5}":                                    "select registry.example.com/cilium/cilium:v1.20.5,",
			"image: {repository: mirror.example.com/cilium}":           "select mirror.example.com/cilium:v1.20.5-networkdriver-1",
			"networkDriver: {enabled: true, agent: {nodeSelector: {a: b}}, debug: true}": "networkDriver.agent.nodeSelector, " +
				"networkDriver.debug: inside Cilium",
			"networkDriver: {enabled: true, agent: {extraConfig: {socket-path: a}}}": "agent.extraConfig.socket-path",
			"networkDriver: {enabled: true, agent: {nriSocketPath: /run/nri.sock}}":  "would hide /run in",
			driverOn + "\nagent: false": "needs Cilium's agent",
			"networkDriver: {enabled: true, prometheus: {rules: {enabled: true}}}":            "set prometheus.enabled",
			"networkDriver: {enabled: true, multusAnnotations: {enabled: true, port: 10250}}": "port 10250 belongs",
			"networkDriver: {enabled: true, unknown: 1}":                                      "unknown",
		} {
			_, err := pushed.try(t, values, Options{})
			require.ErrorContains(t, err, want, values)
		}
		pushed.render(t, "image: {override: old}", Options{})
		pushed.render(t, "networkDriver: {enabled: true, multusAnnotations: null, agent: {extraConfig: {renew-interfaces: never}}}",
			Options{})
		_, err := pushed.try(t, driverOn, Options{Kubernetes: "v1.33.0"})
		require.ErrorContains(t, err, "needs Kubernetes >=1.34")
		pushed.render(t, "", Options{Kubernetes: "v1.33.0"})
		_, err = prepared.try(t, driverOn, Options{})
		require.ErrorContains(t, err, "lacks the network driver")
		prepared.render(t, driverOn+"\nimage: {override: a}\noperator: {image: {override: b}}", Options{})
	})
}

func TestAPIInsideCilium(t *testing.T) {
	_, _, pushed := ciliumCharts(t)
	c := startCluster(t)
	ctx := t.Context()
	inCluster := Options{Cluster: c.config}
	force := metav1.PatchOptions{Force: new(true)}
	crds := func(r *Rendered) int { return len(ofKind(t, r, "CustomResourceDefinition")) }

	separate := render(t, enabled(), Options{})
	require.NoError(t, c.apply(t, "network-driver", force, objects(t, separate.YAML())...))
	_, err := pushed.try(t, driverOn, inCluster)
	require.ErrorContains(t, err, "run helm uninstall network-driver -n kube-system")
	pushed.render(t, driverOn+preflight, inCluster)
	_, err = c.RbacV1().ClusterRoles().Patch(ctx, "cilium-network-driver", "application/merge-patch+json",
		[]byte(`{"metadata": {"annotations": null}}`), metav1.PatchOptions{})
	require.NoError(t, err)
	_, err = pushed.try(t, driverOn, inCluster)
	require.ErrorContains(t, err, "already installed without Helm")
	require.NoError(t, c.RbacV1().ClusterRoles().Delete(ctx, "cilium-network-driver", metav1.DeleteOptions{}))
	require.NoError(t, c.apply(t, "cilium", force, ofKind(t, pushed.render(t, driverOn, inCluster), "Namespace")...))
	require.NoError(t, c.apply(t, "cilium", metav1.PatchOptions{Force: new(true), DryRun: dryRun},
		objects(t, pushed.render(t, allFeatures, inCluster).YAML())...))
	inside := pushed.render(t, driverOn, inCluster)
	require.Equal(t, crds(separate), crds(inside), "the switch takes over the CRDs")
	require.NoError(t, c.apply(t, "cilium", force, objects(t, inside.YAML())...))
	_, err = Render(enabled(), inCluster)
	require.ErrorContains(t, err, "the network driver runs inside Cilium")

	t.Log("The policies limit the driver's writes, and none of Cilium's.")
	operator := c.agentClient(t, "kube-system", "cilium-operator", "")
	template := object(t, "{apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, spec: {spec: {}}, "+
		"metadata: {namespace: default, name: foreign}}")
	waitDenied(t, func() error {
		_, err := c.resource(t, operator, template).Create(ctx, template, metav1.CreateOptions{DryRun: dryRun})
		return err
	}, "cilium-network-driver-")
	dns := object(t, "{apiVersion: v1, kind: Pod, spec: {containers: [{name: c, image: i}]}, metadata: {namespace: kube-system, name: dns}}")
	require.NoError(t, c.apply(t, "", force, dns))
	require.NoError(t, c.resource(t, operator, dns).Delete(ctx, "dns", metav1.DeleteOptions{}))
	endpoints := object(t, "{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: IPv4, "+
		"metadata: {namespace: default, name: ingress}}")
	_, err = c.resource(t, operator, endpoints).Create(ctx, endpoints, metav1.CreateOptions{})
	require.NoError(t, err)
	require.NoError(t, c.apply(t, "", force, object(t, "%s", manifests.CiliumNodeCRD)))
	agent := c.agentClient(t, "kube-system", "cilium", "")
	waitDenied(t, func() error { return createSlice(t, agent, "unbound", "node1", dryRun...) }, "bound to its node")
	require.Eventually(t, func() bool { return createCiliumNode(t, agent, "node1") == nil }, testTimeout, 50*time.Millisecond)

	t.Log("The chart looks at the version of the running Cilium.")
	require.NotContains(t, pushed.render(t, driverOn, inCluster).Notes, "The version of Cilium")
	runs := func(version string) {
		old := pushed.render(t, "image: {override: 'old:v"+version+"'}", Options{})
		require.NoError(t, c.apply(t, "cilium", force, named(t, old, "DaemonSet", "cilium")))
	}
	runs("1.20.2")
	require.Contains(t, pushed.render(t, driverOn, inCluster).Notes, "was 1.20.2")
	runs("1.19.9")
	_, err = pushed.try(t, driverOn, inCluster)
	require.ErrorContains(t, err, "runs Cilium 1.19.9")

	t.Log("After the switch back, the separate release takes over the CRDs.")
	require.NoError(t, c.RbacV1().ClusterRoles().Delete(ctx, "cilium-network-driver", metav1.DeleteOptions{}))
	require.NoError(t, c.apply(t, "cilium", force, named(t, pushed.render(t, "", Options{}), "ConfigMap", "cilium-config")))
	require.Len(t, slices.DeleteFunc(ofKind(t, render(t, enabled(), inCluster), "CustomResourceDefinition"),
		func(crd *unstructured.Unstructured) bool { return crd.GetName() == "ciliumnodes.cilium.io" }), crds(separate))
}
