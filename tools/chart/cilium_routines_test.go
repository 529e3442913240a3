// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"helm.sh/helm/v4/pkg/action"
	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/kube"
	releasev1 "helm.sh/helm/v4/pkg/release/v1"
	"helm.sh/helm/v4/pkg/strvals"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
)

// The tests of this file do to the chart of "make push-cilium" what users do to Cilium's own.

const pushedChart = "oci://registry.example.com/charts/cilium --version 1.20.5+networkdriver-1"

const preflight = "\npreflight: {enabled: true}\nagent: false\noperator: {enabled: false}"

// podsOf returns the pod spec of each workload as YAML, by the workload's name.
func podsOf(t *testing.T, rendered *Rendered) map[string]string {
	pods := map[string]string{}
	for _, object := range objects(t, rendered.YAML()) {
		if spec, found, _ := unstructured.NestedFieldNoCopy(object.Object, "spec", "template", "spec"); found {
			data, err := yaml.Marshal(spec)
			require.NoError(t, err)
			pods[object.GetName()+" "+object.GetKind()] = string(data)
		}
	}
	return pods
}

func TestCiliumsRoutines(t *testing.T) {
	_, prepared, pushed := ciliumCharts(t)

	t.Run("Preflight", func(t *testing.T) {
		for _, values := range []string{"", driverOn} {
			rendered := pushed.render(t, values+preflight, Options{})
			pods := podsOf(t, rendered)
			require.Len(t, pods, 2)
			for name, pod := range pods {
				require.Contains(t, pod, pushedImages.Agent, name)
			}
			require.NotContains(t, rendered.Notes, "network driver")
		}
		const own = driverOn + "\nimage: {override: example.com/a}\nagent: false\noperator: {enabled: false}\n"
		require.Contains(t, prepared.render(t, own+"preflight: {enabled: true}", Options{}).Notes,
			"set preflight.image.override=example.com/a")
		require.NotContains(t, prepared.render(t, own+"preflight: {enabled: true, image: {override: example.com/a}}",
			Options{}).Notes, "WARNING")
	})

	t.Run("ImagesOfOneRegistry", func(t *testing.T) {
		prepared.render(t, driverOn+"\nimage: {override: example.com/a}\noperator: {image: {override: example.com/b}}\n"+
			"preflight: {image: {repository: example.com/a}}", Options{})
	})

	t.Run("PullSecrets", func(t *testing.T) {
		const secrets = "imagePullSecrets: [{name: a}]\nnetworkDriver: {enabled: %t, imagePullSecrets: [{name: a}, {name: b}]}"
		// The images stay when the driver is turned off.
		for _, values := range []string{
			fmt.Sprintf(secrets, true), fmt.Sprintf(secrets, false), fmt.Sprintf(secrets, true) + preflight,
		} {
			pulling := 0
			for name, pod := range podsOf(t, pushed.render(t, values, Options{})) {
				if strings.Contains(pod, "image: registry.example.com/") {
					require.Contains(t, pod, "imagePullSecrets:\n- name: a\n- name: b\n", name)
					pulling++
				}
			}
			require.Equal(t, 2, pulling, values)
		}
	})

	t.Run("Wrapper", func(t *testing.T) {
		want := agentPod(t, pushed.render(t, driverOn, Options{}))
		for key, alias := range map[string]string{"cilium": "", "cni": ", alias: cni"} {
			dir := t.TempDir()
			require.NoError(t, os.CopyFS(filepath.Join(dir, "charts", "cilium"), os.DirFS(string(pushed))))
			require.NoError(t, os.WriteFile(filepath.Join(dir, "Chart.yaml"), []byte("{apiVersion: v2, name: wrapper, "+
				"kubeVersion: '>=1.0.0-0', version: 1.0.0, dependencies: [{name: cilium, version: '>=0.0.0-0'"+alias+"}]}"), 0o644))
			rendered := ciliumChart(dir).render(t, key+": {hubble: {enabled: false}, "+driverOn+"}", Options{})
			pod := agentPod(t, rendered)
			require.Equal(t, want.Volumes, pod.Volumes)
			require.Equal(t, want.Containers, pod.Containers)
			named(t, rendered, "ClusterRole", "cilium-network-driver")
			require.NotContains(t, string(rendered.YAML()), pushedChart, "the release has another chart")
		}
	})

	t.Run("NotesWarnOfCiliumsOwnChart", func(t *testing.T) {
		require.Regexp(t, `(?s)"cilium upgrade".*remove.*helm upgrade cilium `+regexp.QuoteMeta(pushedChart),
			pushed.render(t, driverOn, Options{}).Notes)
	})
}

func (dir ciliumChart) load(t *testing.T) *chartv2.Chart {
	chart, err := loader.Load(string(dir))
	require.NoError(t, err)
	return chart
}

// upgradeCilium upgrades with --reuse-values, as cilium-cli does, or else with --reset-then-reuse-values.
func (r release) upgradeCilium(chart *chartv2.Chart, reuses bool, set string) error {
	values, err := strvals.Parse(set)
	require.NoError(r, err)
	upgrade := action.NewUpgrade(r.helm)
	upgrade.Namespace = "kube-system"
	upgrade.WaitStrategy = kube.HookOnlyStrategy
	upgrade.Timeout = testTimeout
	upgrade.ReuseValues = reuses
	upgrade.ResetThenReuseValues = !reuses
	_, err = upgrade.RunWithContext(r.Context(), r.name, chart, values)
	return err
}

func (r release) last() *releasev1.Release {
	last, err := r.helm.Releases.Last(r.name)
	require.NoError(r, err)
	return last.(*releasev1.Release)
}

func TestAPICiliumsUpgrades(t *testing.T) {
	own, _, pushed := ciliumCharts(t)
	r := startCluster(t).newRelease(t, "cilium")
	_, err := r.newInstall().RunWithContext(t.Context(), pushed.load(t), map[string]any{
		"networkDriver": map[string]any{"enabled": true}, "cluster": map[string]any{"name": "mine"},
	})
	require.NoError(t, err)
	// follow runs the Helm command in a message.
	follow := func(message, more string) {
		command := regexp.MustCompile(`helm upgrade cilium ` + regexp.QuoteMeta(pushedChart) +
			` -n kube-system --reset-then-reuse-values --set (\S+)`).FindStringSubmatch(message)
		require.NotNil(t, command, message)
		require.NoError(t, r.upgradeCilium(pushed.load(t), false, command[1]+more))
		config, err := r.cluster.CoreV1().ConfigMaps("kube-system").Get(t.Context(), "cilium-config", metav1.GetOptions{})
		require.NoError(t, err)
		require.Subset(t, config.Data, map[string]string{"enable-network-driver": "true", "cluster-name": "mine"})
	}

	t.Log("cilium hubble enable upgrades with the stored chart.")
	const relay = "hubble.relay.enabled=true"
	err = r.upgradeCilium(r.last().Chart, true, relay)
	require.ErrorContains(t, err, relay)
	require.Equal(t, 1, r.last().Version, "nothing has changed")
	follow(err.Error(), ","+relay)
	require.Contains(t, r.last().Manifest, "name: hubble-relay")

	t.Log("cilium upgrade takes Cilium's own chart.")
	read, err := reader.Connect(r.cluster.config, "test")
	require.NoError(t, err)
	require.Zero(t, read.Removal(t.Context()))
	require.NoError(t, r.upgradeCilium(own.load(t), true, ""))
	removal := read.Removal(t.Context())
	require.Contains(t, removal.Cause, "Cilium's own chart")
	follow(removal.Fix, "")
	require.Zero(t, read.Removal(t.Context()))

	t.Log("Without the driver, the stored chart is complete.")
	require.NoError(t, r.upgradeCilium(pushed.load(t), false, "networkDriver.enabled=false"))
	require.NoError(t, r.upgradeCilium(r.last().Chart, true, "hubble.relay.enabled=false"))
}
