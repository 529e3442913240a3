// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"
)

// safeHostPaths matches the directories below which no other program mounts anything. A container keeps every mount
// alive that it finds there when it starts, so add a path only if you know that.
var safeHostPaths = regexp.MustCompile(`^(` + strings.Join([]string{
	`/.+/kubelet/(plugins_registry|plugins/(networkdriver.cilium.io|nics.example.com))`,
	`(/var)?/run/(nri|cdi|cilium/networkdriver|cilium-network-driver)`,
	`/run/(udev/rules.d|systemd/network|systemd/netif/links|NetworkManager/devices)`,
	`/opt/cilium-network-driver|/var/lib/google/cilium-network-driver|/opt/cni/bin/cilium-network-driver-hook`,
	`/sys/(devices|bus|bus/pci|class/net)|/proc/sys/net`,
}, "|") + `)$`)

// wideValues make the agent mount directories that do have other programs' mounts.
const wideValues = `
  agent: {nriSocketPath: /run/containerd/nri.sock, cdiSpecDir: /run/specs, gateHook: {hostDir: /opt/bin}}`

// hostMounts returns the host paths of all containers that keep running, and whether the node's unmounts reach each.
// The mounts of an init container end with it.
func hostMounts(t *testing.T, rendered *Rendered) map[string]bool {
	follows := map[string]bool{}
	for _, o := range objects(t, rendered.YAML()) {
		spec, found, _ := unstructured.NestedMap(o.Object, "spec", "template", "spec")
		if !found {
			continue
		}
		var pod corev1.PodSpec
		require.NoError(t, runtime.DefaultUnstructuredConverter.FromUnstructured(spec, &pod))
		sidecars := slices.DeleteFunc(pod.InitContainers, func(c corev1.Container) bool { return c.RestartPolicy == nil })
		for _, c := range slices.Concat(pod.Containers, sidecars) {
			for _, m := range c.VolumeMounts {
				i := slices.IndexFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name })
				if host := pod.Volumes[i].HostPath; host != nil {
					// One container without propagation is enough to hold a mount.
					if allFollow, seen := follows[host.Path]; !seen || allFollow {
						follows[host.Path] = m.MountPropagation != nil && *m.MountPropagation != corev1.MountPropagationNone
					}
				}
			}
		}
	}
	return follows
}

// holding returns the host paths that could keep another program's mount alive.
func holding(mounts map[string]bool) (paths []string) {
	for path, follows := range mounts {
		if !follows && !safeHostPaths.MatchString(path) {
			paths = append(paths, path)
		}
	}
	return paths
}

func withValues(t *testing.T, text string) map[string]any {
	values := enabled()
	require.NoError(t, yaml.Unmarshal([]byte(text), &values))
	return values
}

func TestHostPathsHoldNoMount(t *testing.T) {
	platforms, err := os.ReadDir(filepath.Join(chartDir, "platforms"))
	require.NoError(t, err)
	for _, file := range platforms {
		name := strings.TrimSuffix(file.Name(), ".yaml")
		assert.Empty(t, holding(hostMounts(t, renderPlatform(t, name, Options{}))), name)
	}
	assert.Empty(t, holding(hostMounts(t, render(t, valueSets(t)["full"], Options{}))))

	const plugins = "/var/lib/kubelet/plugins"
	narrow := hostMounts(t, render(t, withValues(t, "driverNames: [nics.example.com]"), Options{}))
	assert.Empty(t, holding(narrow))
	assert.Subset(t, narrow, map[string]bool{plugins + "/networkdriver.cilium.io": false, plugins + "/nics.example.com": false})
	assert.NotContains(t, narrow, plugins)
	unchecked := withValues(t, "{driverNames: [nics.example.com], admissionPolicies: {agents: false}}")
	assert.Equal(t, narrow, hostMounts(t, render(t, unchecked, Options{})))

	wide := hostMounts(t, render(t, withValues(t, wideValues), Options{}))
	assert.Empty(t, holding(wide))
	assert.Subset(t, wide, map[string]bool{"/run/containerd": true, "/run/specs": true, "/opt/bin": true})
}

func TestHostPathsInsideCilium(t *testing.T) {
	own, _, pushed := ciliumCharts(t)
	ciliums := hostMounts(t, own.render(t, "", Options{}))
	added := func(values string) map[string]bool {
		mounts := hostMounts(t, pushed.render(t, "networkDriver:\n  enabled: true"+values, Options{}))
		for path := range ciliums {
			delete(mounts, path)
		}
		return mounts
	}
	narrow := added("\n  driverNames: [nics.example.com]\n  admissionPolicies: {agents: false}" +
		"\n  amdHostDevice: {enabled: true}")
	assert.Empty(t, holding(narrow))
	assert.Contains(t, narrow, "/var/lib/kubelet/plugins/nics.example.com")

	// Propagation can fail, which would stop Cilium. The agent reports what it holds instead.
	assert.ElementsMatch(t, []string{"/run/containerd", "/run/specs", "/opt/bin"}, holding(added(wideValues)))
}

// No values decide the volumes of these, so they have no host path at all.
func TestNoOtherHostPaths(t *testing.T) {
	hostPath := regexp.MustCompile(`hostPath:|HostPathVolumeSource`)
	for _, pattern := range []string{"install/kubernetes/*", "examples/*", "pkg/ndev/*.go", "pkg/ndev/*/*.go"} {
		files, err := filepath.Glob("../../" + pattern)
		require.NoError(t, err)
		require.NotEmpty(t, files, pattern)
		for _, file := range slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") }) {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			assert.False(t, hostPath.Match(text), "%s has a host path", file)
		}
	}
}
