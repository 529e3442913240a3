// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"helm.sh/helm/v4/pkg/action"
	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/kube"
	releasev1 "helm.sh/helm/v4/pkg/release/v1"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apiextensions "k8s.io/apiextensions-apiserver/pkg/client/clientset/clientset/typed/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/pkg/k8s/crdschema"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
	"github.com/cilium/networkdriver/tools/chart"
)

const registry = "registry.example.com/team"

// env is a real API server without controllers, and the user's computer.
type env struct {
	*testing.T
	*cluster
	kubeconfig, pluginDir string
}

// TestAPIInstall runs its steps in order on one API server.
func TestAPIInstall(t *testing.T) {
	server, err := lab.StartControlPlane(t.Context(), lab.ControlPlaneOptions{Dir: t.TempDir(), Bin: []string{testenv.KubeBin(t)}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Stop()) })
	t.Setenv("KUBECONFIG", filepath.Join(t.TempDir(), "missing")+":"+server.Kubeconfig())
	t.Setenv("KUBECACHEDIR", t.TempDir())
	t.Setenv("HELM_KUBECONTEXT", "")
	c, err := connect()
	require.NoError(t, err)
	for _, step := range []struct {
		name string
		run  func(*env)
	}{
		{"Refusals", (*env).testRefusals},
		{"FirstInstall", (*env).testFirstInstall},
		{"Upgrade", (*env).testUpgrade},
		{"StalledRollout", (*env).testStalledRollout},
		{"OtherRelease", (*env).testOtherRelease},

		{"Tenant", (*env).testTenant},
		{"Findings", (*env).testFindings},
		{"Skip", (*env).testSkip},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.run(&env{t, c, server.Kubeconfig(), t.TempDir()}) }) {
			return
		}
	}
}

func (e *env) createNamespace(name string) {
	_, err := e.client.CoreV1().Namespaces().Create(e.Context(),
		&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{})
	require.NoError(e, err)
}

func (e *env) setNodes(nodes ...corev1.Node) {
	require.NoError(e, e.client.CoreV1().Nodes().DeleteCollection(e.Context(), metav1.DeleteOptions{}, metav1.ListOptions{}))
	for _, n := range nodes {
		_, err := e.client.CoreV1().Nodes().Create(e.Context(), &n, metav1.CreateOptions{})
		require.NoError(e, err)
	}
}

func (e *env) chart(version string) *chartv2.Chart {
	c, err := chart.Load()
	require.NoError(e, err)
	c.Metadata.Version = version
	c.Metadata.AppVersion = version
	return c
}

func (e *env) options(c *chartv2.Chart, values string) Options {
	o := Options{
		Chart: c, Registry: registry, Architectures: architectures, Timeout: time.Minute, Changelog: changelog,
		Plugin: program(e.T, e.TempDir(), "built"), PluginDir: e.pluginDir, BackupDir: e.TempDir(),
		Publish: func(context.Context) (*chartv2.Chart, error) { return c, nil },
	}
	if values != "" {
		o.ValuesFile = filepath.Join(e.TempDir(), "values.yaml")
		require.NoError(e, os.WriteFile(o.ValuesFile, []byte(values), 0o600))
	}
	return o
}

// install runs the installer beside a stand-in for the controllers, which completes each rollout.
func (e *env) install(o Options) string {
	ctx, stop := context.WithCancel(e.Context())
	var controllers sync.WaitGroup
	defer controllers.Wait()
	defer stop()
	controllers.Go(func() { wait.UntilWithContext(ctx, e.completeRollouts, 200*time.Millisecond) })
	var out strings.Builder
	o.Out = &out
	require.NoError(e, run(e.Context(), e.cluster, o), &out)
	e.Log(&out)
	return out.String()
}

// completeRollouts ignores errors, because it runs repeatedly.
func (e *env) completeRollouts(ctx context.Context) {
	apps := e.client.AppsV1()
	if list, err := apps.DaemonSets("").List(ctx, metav1.ListOptions{}); err == nil {
		for _, ds := range list.Items {
			ds.Status = appsv1.DaemonSetStatus{
				ObservedGeneration: ds.Generation, DesiredNumberScheduled: 1, CurrentNumberScheduled: 1,
				UpdatedNumberScheduled: 1, NumberAvailable: 1,
			}
			_, _ = apps.DaemonSets(ds.Namespace).UpdateStatus(ctx, &ds, metav1.UpdateOptions{})
		}
	}
	if list, err := apps.Deployments("").List(ctx, metav1.ListOptions{}); err == nil {
		for _, d := range list.Items {
			n := *d.Spec.Replicas
			d.Status = appsv1.DeploymentStatus{
				ObservedGeneration: d.Generation, Replicas: n, UpdatedReplicas: n, ReadyReplicas: n, AvailableReplicas: n,
			}
			_, _ = apps.Deployments(d.Namespace).UpdateStatus(ctx, &d, metav1.UpdateOptions{})
		}
	}
}

// requireRefused checks that the installer stops before it publishes, runs Helm or installs the plugin.
func (e *env) requireRefused(o Options, refusal string) {
	e.Helper()
	revisions := func() []corev1.Secret {
		secrets, err := e.client.CoreV1().Secrets("").List(e.Context(), metav1.ListOptions{LabelSelector: "owner=helm"})
		require.NoError(e, err)
		return secrets.Items
	}
	before := len(revisions())
	o.Out = e.Output()
	o.PluginDir = filepath.Join(e.TempDir(), "bin")
	o.Publish = func(context.Context) (*chartv2.Chart, error) {
		e.Fatal("the images were published")
		return nil, nil
	}
	require.ErrorContains(e, run(e.Context(), e.cluster, o), refusal)
	require.Len(e, revisions(), before)
	require.NoDirExists(e, o.PluginDir)
}

// requireRelease checks that the cluster has one release, with these values.
func (e *env) requireRelease(name, values string) {
	e.Helper()
	releases, err := e.releases(metav1.NamespaceAll)
	require.NoError(e, err)
	require.Len(e, releases, 1)
	require.Equal(e, name, releases[0].Namespace+"/"+releases[0].Name)
	got, err := yaml.Marshal(releases[0].Config)
	require.NoError(e, err)
	require.YAMLEq(e, "{networkDriver: {enabled: true}, image: {registry: "+registry+"}, "+values+"}", string(got))
}

func (e *env) agents(namespace string) *appsv1.DaemonSet {
	ds, err := e.client.AppsV1().DaemonSets(namespace).Get(e.Context(), "cilium-network-driver", metav1.GetOptions{})
	require.NoError(e, err)
	return ds
}

func (e *env) crds() apiextensions.CustomResourceDefinitionInterface {
	return apiextensions.NewForConfigOrDie(e.config).CustomResourceDefinitions()
}

// helmInstall installs a release as a user's own Helm command does.
func (e *env) helmInstall(name, namespace, values string) {
	p := &plan{name: name, namespace: namespace}
	require.NoError(e, yaml.Unmarshal([]byte(values), &p.values))
	_, err := e.runHelm(e.Context(), e.chart("0.5.0"), p, apply)
	require.NoError(e, err)
}

func (e *env) helmUninstall(name, namespace string) {
	config, err := e.helm(namespace)
	require.NoError(e, err)
	uninstall := action.NewUninstall(config)
	uninstall.KeepHistory = true
	uninstall.WaitStrategy = kube.HookOnlyStrategy
	_, err = uninstall.Run(name)
	require.NoError(e, err)
}

func (e *env) testRefusals() {
	c := e.chart("0.6.0")
	e.setNodes(node("a"), node("b", "kubelet=v1.33.0"))
	e.requireRefused(e.options(c, ""), "b: kubelet is v1.33.0")
	e.setNodes(node("a"))
	e.requireRefused(e.options(c, "debug: perhaps"), "/debug")
	e.requireRefused(e.options(c, "[not, values]"), "VALUES=")

	configs := e.client.CoreV1().ConfigMaps(defaultNamespace)
	_, err := configs.Create(e.Context(), &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Name: "cilium-config"}, Data: map[string]string{"enable-network-driver": "true"},
	}, metav1.CreateOptions{})
	require.NoError(e, err)
	e.requireRefused(e.options(c, ""), "Cilium's own network driver is enabled")
	require.NoError(e, configs.Delete(e.Context(), "cilium-config", metav1.DeleteOptions{}))

	crds, err := e.crds().List(e.Context(), metav1.ListOptions{})
	require.NoError(e, err)
	require.Empty(e, crds.Items)
}

// requireRefusedBesideCiliumsDriver runs Cilium in another namespace. A DaemonSet without pods, such as a tenant's, does
// not count.
func (e *env) requireRefusedBesideCiliumsDriver(o Options) {
	e.createNamespace("cni")
	_, err := e.client.CoreV1().ConfigMaps("cni").Create(e.Context(), &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Name: "cilium-config"}, Data: map[string]string{"enable-network-driver": "true"},
	}, metav1.CreateOptions{})
	require.NoError(e, err)
	labels := map[string]string{"k8s-app": "cilium"}
	daemonSets := e.client.AppsV1().DaemonSets("cni")
	cilium := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Name: "cilium", Labels: labels}}
	cilium.Spec.Selector = &metav1.LabelSelector{MatchLabels: labels}
	cilium.Spec.Template.Labels = labels
	cilium.Spec.Template.Spec = corev1.PodSpec{HostNetwork: true, Containers: []corev1.Container{{Name: "a", Image: "a"}}}
	cilium, err = daemonSets.Create(e.Context(), cilium, metav1.CreateOptions{})
	require.NoError(e, err)
	require.NoError(e, e.checkCiliumsDriverIsOff(e.Context()))

	cilium.Status.CurrentNumberScheduled = 1
	_, err = daemonSets.UpdateStatus(e.Context(), cilium, metav1.UpdateOptions{})
	require.NoError(e, err)
	e.requireRefused(o, "cni/cilium-config: Cilium's own network driver is enabled")
	require.NoError(e, daemonSets.Delete(e.Context(), cilium.Name, metav1.DeleteOptions{}))
}

// testFirstInstall installs on k0s, beside a CRD of Cilium and without one old node.
func (e *env) testFirstInstall() {
	var crd apiextensionsv1.CustomResourceDefinition
	data, err := os.ReadFile("../../api/crds/cilium.io_ciliumnetworkdrivernodeconfigs.yaml")
	require.NoError(e, err)
	require.NoError(e, yaml.Unmarshal(data, &crd))
	crd.Labels[crdschema.VersionLabel] = "1.34.1"
	crd.Spec.Versions[0].Schema.OpenAPIV3Schema = &apiextensionsv1.JSONSchemaProps{
		Type: "object", XPreserveUnknownFields: new(true),
	}
	_, err = e.crds().Create(e.Context(), &crd, metav1.CreateOptions{FieldManager: "cilium-operator"})
	require.NoError(e, err)
	require.EventuallyWithT(e, func(collect *assert.CollectT) {
		require.NoError(collect, e.client.Discovery().RESTClient().Post().AbsPath("/apis/cilium.io/v2alpha1", crd.Spec.Names.Plural).
			SetHeader("Content-Type", "application/json").Body([]byte(`{"apiVersion": "cilium.io/v2alpha1",
			"kind": "CiliumNetworkDriverNodeConfig", "metadata": {"name": "theirs"}, "spec": {"onlyCilium": 7}}`)).
			Do(e.Context()).Error())
	}, time.Minute, 100*time.Millisecond)

	e.setNodes(node("a", "kubelet=v1.35.1+k0s", "runtime=containerd://1.7.28", "driver=yes"), node("b", "kubelet=v1.33.0"))
	o := e.options(e.chart("0.6.0"), `agent: {nodeSelector: {driver: "yes"}, appArmorProfile: null}`)
	e.requireRefusedBesideCiliumsDriver(o)
	// The user turns to another cluster during the build.
	original, err := clientcmd.LoadFromFile(e.kubeconfig)
	require.NoError(e, err)
	defer func() { require.NoError(e, clientcmd.WriteToFile(*original, e.kubeconfig)) }()
	o.Publish = func(context.Context) (*chartv2.Chart, error) {
		changed := original.DeepCopy()
		changed.CurrentContext = "another"
		return o.Chart, clientcmd.WriteToFile(*changed, e.kubeconfig)
	}
	out := e.install(o)
	require.Contains(e, out, "Warning: a: containerd 1.7.28 needs NRI")
	require.Contains(e, out, "Ready: 1 of 1 agents, 2 of 2 operators\n")
	require.NotContains(e, out, "does not manage")
	saved, err := filepath.Glob(filepath.Join(o.BackupDir, "*"))
	require.NoError(e, err)
	require.Len(e, saved, 1)
	require.Contains(e, out, saved[0])
	data, err = os.ReadFile(saved[0])
	require.NoError(e, err)
	require.Contains(e, string(data), "onlyCilium: 7")
	e.requireRelease("kube-system/network-driver",
		`agent: {kubeletRootDir: /var/lib/k0s/kubelet, nodeSelector: {driver: "yes"}, appArmorProfile: null}`)
	require.FileExists(e, filepath.Join(e.pluginDir, pluginName))

	agents := e.agents(defaultNamespace)
	require.Equal(e, registry+"/cilium/network-driver-agent:0.6.0", agents.Spec.Template.Spec.Containers[0].Image)
	require.Equal(e, "helm", agents.ManagedFields[0].Manager, "the user's own Helm must own the same fields")
	ours, err := e.crds().Get(e.Context(), crd.Name, metav1.GetOptions{})
	require.NoError(e, err)
	require.Equal(e, crdschema.Version, ours.Labels[crdschema.VersionLabel])
	require.Contains(e, ours.Spec.Versions[0].Schema.OpenAPIV3Schema.Properties, "spec")
}

func (e *env) testUpgrade() {
	declined := e.options(e.chart("0.8.0"), "")
	declined.Confirm = func(context.Context) (bool, error) { return false, nil }
	e.requireRefused(declined, "the upgrade was not confirmed")
	e.requireRefused(e.options(e.chart("0.5.0"), ""), "newer than 0.5.0")

	c := e.chart("0.7.0")
	c.Values["agent"].(map[string]any)["terminationGracePeriodSeconds"] = 31
	o := e.options(c, "")
	// The user corrects the platform's value and pins the images, even during the build.
	o.Publish = func(ctx context.Context) (*chartv2.Chart, error) {
		p := &plan{name: defaultName, namespace: defaultNamespace, upgrade: true}
		require.NoError(e, yaml.Unmarshal([]byte(`{networkDriver: {enabled: true}, debug: true,
image: {registry: old.example.com, tag: pinned, pullPolicy: Never},
agent: {kubeletRootDir: /data/kubelet, nodeSelector: {driver: "yes"}, appArmorProfile: null,
  image: {repository: mine/agent, digest: "sha256:`+strings.Repeat("a", 64)+`"}}}`), &p.values))
		_, err := e.runHelm(ctx, e.chart("0.6.0"), p, apply)
		return c, err
	}
	out := e.install(o)
	require.Contains(e, out, "Values: dropping image.tag=pinned")
	require.NotContains(e, out, "platforms/")
	e.requireRelease("kube-system/network-driver",
		`debug: true, agent: {kubeletRootDir: /data/kubelet, nodeSelector: {driver: "yes"}, appArmorProfile: null, image: {}}`)
	pod := e.agents(defaultNamespace).Spec.Template.Spec
	require.Equal(e, registry+"/cilium/network-driver-agent:0.7.0", pod.Containers[0].Image)
	require.Equal(e, corev1.PullIfNotPresent, pod.Containers[0].ImagePullPolicy)
	require.EqualValues(e, 31, *pod.TerminationGracePeriodSeconds, "the new chart's default")
	require.Nil(e, pod.SecurityContext.AppArmorProfile, "a default that the user removed")
}

// testSkip asks a second time, because someone goes back by one release during the build.
func (e *env) testSkip() {
	o := e.options(e.chart("1.0.0"), "")
	asked := 0
	o.Confirm = func(context.Context) (bool, error) {
		asked++
		return true, nil
	}
	o.Publish = func(ctx context.Context) (*chartv2.Chart, error) {
		p, err := e.plan(ctx, o.Chart, o)
		require.NoError(e, err)
		_, err = e.runHelm(ctx, e.chart("0.4.0"), p, apply)
		return o.Chart, err
	}
	require.Contains(e, e.install(o), "- Old.")
	require.Equal(e, 2, asked)
}

// testStalledRollout has an old agent that is available, and a new one that cannot start.
func (e *env) testStalledRollout() {
	pod := e.addAgent(defaultNamespace, "a")
	pod.Status.InitContainerStatuses = []corev1.ContainerStatus{{Name: "install-gate-hook", LastTerminationState: corev1.ContainerState{
		Terminated: &corev1.ContainerStateTerminated{ExitCode: 1, Message: "mounted noexec\n"},
	}}}
	_, err := e.client.CoreV1().Pods(pod.Namespace).UpdateStatus(e.Context(), pod, metav1.UpdateOptions{})
	require.NoError(e, err)
	warn := func(uid types.UID, reason, message string) {
		event := &corev1.Event{Type: corev1.EventTypeWarning, Reason: reason, Message: message}
		event.GenerateName = "e"
		event.InvolvedObject = corev1.ObjectReference{Kind: "Pod", Namespace: pod.Namespace, UID: uid}
		_, err = e.client.CoreV1().Events(pod.Namespace).Create(e.Context(), event, metav1.CreateOptions{})
		require.NoError(e, err)
	}
	warn(pod.UID, "Failed", "cannot pull the image")
	warn(pod.UID, "Unhealthy", "Startup probe failed")
	warn("other", "Failed", "of another pod")
	early, err := e.obstacles(e.Context(), pod.Namespace, nil, false)
	require.NoError(e, err)
	require.Contains(e, early, "a: cannot pull the image")
	require.NotContains(e, early, "a: Startup probe failed")

	var out strings.Builder
	o := e.options(e.chart("0.7.1"), "")
	o.Out = &out
	o.Timeout = time.Millisecond
	require.ErrorContains(e, run(e.Context(), e.cluster, o), "made no progress", "the status is that of the old pods")
	require.Contains(e, out.String(), "Waiting: a: cannot pull the image\n")
	require.Contains(e, out.String(), "Waiting: a: install-gate-hook exited with code 1: mounted noexec\n")
	require.Contains(e, out.String(), "Waiting: a: Startup probe failed\n")
	require.NotContains(e, out.String(), "of another pod")
	require.Contains(e, out.String(), "The agents report:")
	require.FileExists(e, filepath.Join(e.pluginDir, pluginName))

	e.completeRollouts(e.Context())
	agents := e.agents(defaultNamespace)
	agents.Status.UpdatedNumberScheduled = 0
	_, err = e.client.AppsV1().DaemonSets(defaultNamespace).UpdateStatus(e.Context(), agents, metav1.UpdateOptions{})
	require.NoError(e, err)
	state, err := e.readRollout(e.Context(), defaultNamespace)
	require.NoError(e, err)
	require.False(e, state.done)
	require.Equal(e, "0 of 1 agents, 2 of 2 operators", state.progress)

	e.Log("Another field manager leaves the old agents to the user.")
	agents = e.agents(defaultNamespace)
	agents.Spec.UpdateStrategy = appsv1.DaemonSetUpdateStrategy{Type: appsv1.OnDeleteDaemonSetStrategyType}
	agents, err = e.client.AppsV1().DaemonSets(defaultNamespace).Update(e.Context(), agents, metav1.UpdateOptions{FieldManager: "kubectl-edit"})
	require.NoError(e, err)
	agents.Status.ObservedGeneration = agents.Generation
	_, err = e.client.AppsV1().DaemonSets(defaultNamespace).UpdateStatus(e.Context(), agents, metav1.UpdateOptions{})
	require.NoError(e, err)
	state, err = e.readRollout(e.Context(), defaultNamespace)
	require.NoError(e, err)
	require.True(e, state.done)
	require.Contains(e, state.progress, "1 keep the old version")
	require.ErrorContains(e, run(e.Context(), e.cluster, o), "--force-conflicts")
	require.NoError(e, e.client.CoreV1().Pods(pod.Namespace).Delete(e.Context(), pod.Name, *metav1.NewDeleteOptions(0)))
}

// testOtherRelease upgrades a release with another name and namespace, and then installs again after an uninstall.
func (e *env) testOtherRelease() {
	e.helmUninstall(defaultName, defaultNamespace)
	e.setNodes(node("a", "kubelet=v1.35.1+k0s"))
	e.createNamespace("networking")
	e.helmInstall("devices", "networking", "{networkDriver: {enabled: true}, logFormat: json}")
	out := e.install(e.options(e.chart("0.6.0"), "debug: true"))
	require.Contains(e, out, "upgrading devices in networking from version 0.5.0")
	require.Contains(e, out, "does not manage the driver's CRDs", "they belong to the first release")
	e.requireRelease("networking/devices", "logFormat: json, debug: true")
	require.Equal(e, registry+"/cilium/network-driver-agent:0.6.0", e.agents("networking").Spec.Template.Spec.Containers[0].Image)

	e.helmUninstall("devices", "networking")
	e.install(e.options(e.chart("0.6.0"), ""))
	e.requireRelease("kube-system/network-driver", "agent: {kubeletRootDir: /var/lib/k0s/kubelet}")

	e.helmUninstall(defaultName, defaultNamespace)
	e.helmInstall(defaultName, defaultNamespace, "{debug: true}") // The driver is off.
	e.install(e.options(e.chart("0.6.0"), ""))
	e.requireRelease("kube-system/network-driver", "debug: true, agent: {kubeletRootDir: /var/lib/k0s/kubelet}")
}

// testTenant installs and upgrades beside a tenant's release and DaemonSet with the driver's names. Its registry allows
// only two levels.
func (e *env) testTenant() {
	e.helmUninstall(defaultName, defaultNamespace)
	e.createNamespace("blue")
	e.helmInstall("mine", "blue", "{multusAnnotations: {enabled: true}}") // The driver is off, so it has no objects.
	config, err := e.helm("blue")
	require.NoError(e, err)
	require.NoError(e, config.Releases.Create(&releasev1.Release{Name: "no-chart", Version: 1, Info: &releasev1.Info{}}))
	o := e.options(e.chart("0.6.0"), "")
	o.Repositories = map[string]string{"agent.image.repository": "flat-agent"}
	out := e.install(o)
	require.Equal(e, registry+"/flat-agent:0.6.0", e.agents(defaultNamespace).Spec.Template.Spec.Containers[0].Image)
	require.Contains(e, out, "installing network-driver in kube-system")
	require.Regexp(e, "ignoring .*: release mine in blue", out)

	imitation := e.agents(defaultNamespace)
	imitation.ObjectMeta = metav1.ObjectMeta{
		Name: "a", Labels: imitation.Labels, Annotations: map[string]string{releaseNameKey: "mine"},
	}
	_, err = e.client.AppsV1().DaemonSets("blue").Create(e.Context(), imitation, metav1.CreateOptions{})
	require.NoError(e, err)
	out = e.install(o)
	require.Contains(e, out, "upgrading network-driver in kube-system")
	require.NotContains(e, out, "dropping", "a second run keeps the names")
	require.Regexp(e, "ignoring .*: DaemonSet blue/a, release mine in blue", out)
	bindings, err := e.client.RbacV1().ClusterRoleBindings().List(e.Context(), metav1.ListOptions{LabelSelector: driverSelector})
	require.NoError(e, err)
	require.NotEmpty(e, bindings.Items)
	for _, binding := range bindings.Items {
		require.Equal(e, defaultNamespace, binding.Subjects[0].Namespace, binding.Name)
	}
}
