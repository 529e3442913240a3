// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/debugapi"
	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

const (
	driverName = v2alpha1.DefaultDriverName
	// patience limits each wait for something that takes only seconds on an idle machine.
	patience = 3 * time.Minute
	poll     = 200 * time.Millisecond
)

var nodeConfigs = schema.GroupVersionResource{
	Group: v2alpha1.GroupName, Version: "v2alpha1", Resource: v2alpha1.NodeConfigResource,
}

// T is one test and its access to the cluster.
type T struct {
	*testing.T
	ctx context.Context
	*deploy.Cluster
	// nodes are reserved for this test, and node is the first of them.
	nodes []*lab.Node
	node  *lab.Node
	// ns is the namespace for the test's pods and claims.
	ns string
	// inChart is true if the agents are pods of the chart, and false if they are plain processes.
	inChart bool
}

// start begins a test on a node that has no NodeConfig, claims or pods. When the test finishes, it checks that the node
// is back in that state.
func start(t *testing.T) *T {
	t.Helper()
	e := reserveNode(t)
	e.checkRestoredAtEnd()
	return e
}

// startOnAllNodes begins a test that uses all nodes and therefore does not run in parallel with other tests.
func startOnAllNodes(t *testing.T) *T {
	t.Helper()
	needsLab(t)
	useDaemons(t)
	return on(t, cluster.Nodes()...)
}

func needsLab(t *testing.T) {
	t.Helper()
	if cluster == nil {
		t.Skip("the test needs emulated nodes")
	}
}

// reserveNode waits for a node that no other test uses, and reserves it until the test finishes.
func reserveNode(t *testing.T) *T {
	t.Helper()
	needsLab(t)
	t.Parallel()
	useDaemons(t)
	n := <-freeNodes
	t.Cleanup(func() { freeNodes <- n })
	return on(t, n)
}

func on(t *testing.T, nodes ...*lab.Node) *T {
	return &T{T: t, ctx: t.Context(), Cluster: cluster, nodes: nodes, node: nodes[0], ns: namespaceOf(nodes[0])}
}

// namespaceOf returns the namespace of the tests that run on a node.
func namespaceOf(n *lab.Node) string { return "e2e-" + n.Name() }

// checkRestoredAtEnd records the network state of the test's nodes. When the test finishes, it cleans up and checks
// that the nodes are back in that state.
func (e *T) checkRestoredAtEnd() {
	e.Helper()
	before := map[string]hostState{}
	for _, n := range e.nodes {
		before[n.Name()] = e.hostState(n)
	}
	e.atEnd(func() {
		if e.Failed() {
			e.dump()
			e.restartStoppedAgents()
		}
		e.cleanUp()
		for _, n := range e.nodes {
			e.requireRestored(n, before[n.Name()])
		}
	})
}

// hasKubernetes reports whether the cluster runs the given Kubernetes version or a newer one.
func (e *T) hasKubernetes(minVersion string) bool {
	e.Helper()
	info, err := e.Client.Discovery().ServerVersion()
	require.NoError(e, err)
	return version.MustParseGeneric(info.GitVersion).AtLeast(version.MustParseGeneric(minVersion))
}

// needsCDI skips the test if CDI is disabled in the container runtime.
func (e *T) needsCDI() {
	e.Helper()
	if !e.HasCDI() {
		e.Skip("CDI is disabled in the container runtime")
	}
}

// needsKubernetes skips the test if Kubernetes is older than minVersion. The reason completes the skip message.
func (e *T) needsKubernetes(minVersion, reason string) {
	e.Helper()
	if !e.hasKubernetes(minVersion) {
		e.Skipf("Kubernetes before %s %s", minVersion, reason)
	}
}

// configure applies a NodeConfig for the node and waits until the agent reports it as Ready.
func (e *T) configure(node string, spec v2alpha1.CiliumNetworkDriverNodeConfigSpec) {
	e.Helper()
	spec.Default()
	config := &v2alpha1.CiliumNetworkDriverNodeConfig{
		TypeMeta:   metav1.TypeMeta{APIVersion: v2alpha1.SchemeGroupVersion.String(), Kind: v2alpha1.NodeConfigKind},
		ObjectMeta: metav1.ObjectMeta{Name: node},
		Spec:       spec,
	}
	object, err := runtime.DefaultUnstructuredConverter.ToUnstructured(config)
	require.NoError(e, err)
	delete(object, "status")
	applied, err := e.Dynamic.Resource(nodeConfigs).Apply(e.ctx, node, &unstructured.Unstructured{Object: object},
		metav1.ApplyOptions{FieldManager: "e2e", Force: true})
	require.NoError(e, err)
	e.eventually("NodeConfig of "+node, func() string {
		status := e.configStatus(node)
		if status.ObservedGeneration < applied.GetGeneration() {
			return fmt.Sprintf("generation %d is not applied: %+v", applied.GetGeneration(), status)
		}
		return problemIf(!meta.IsStatusConditionTrue(status.Conditions, v2alpha1.ConditionReady), fmt.Sprintf("not ready: %+v", status.Conditions))
	})
}

func (e *T) configStatus(node string) v2alpha1.CiliumNetworkDriverNodeConfigStatus {
	e.Helper()
	object, err := e.Dynamic.Resource(nodeConfigs).Get(e.ctx, node, metav1.GetOptions{})
	require.NoError(e, err)
	var config v2alpha1.CiliumNetworkDriverNodeConfig
	require.NoError(e, runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &config))
	return config.Status
}

// slices returns the node's ResourceSlices.
func (e *T) slices(node string) []resourceapi.ResourceSlice {
	e.Helper()
	list, err := e.Client.ResourceV1().ResourceSlices().List(e.ctx, metav1.ListOptions{
		FieldSelector: "spec.nodeName=" + node + ",spec.driver=" + driverName,
	})
	require.NoError(e, err)
	return list.Items
}

// waitDevices waits until the node advertises count devices in the pool.
func (e *T) waitDevices(node, pool string, count int) []resourceapi.ResourceSlice {
	e.Helper()
	var found []resourceapi.ResourceSlice
	e.eventually("slices of "+node, func() string {
		found = nil
		devices := 0
		for _, s := range e.slices(node) {
			if s.Spec.Pool.Name == node+"/"+pool {
				found = append(found, s)
				devices += len(s.Spec.Devices)
			}
		}
		return problemIf(devices != count, fmt.Sprintf("%d devices in pool %s, want %d", devices, pool, count))
	})
	return found
}

// className prefixes the name of a DeviceClass with the node's name, so that parallel tests do not collide.
func (e *T) className(name string) string { return e.node.Name() + "-" + name }

// class creates a DeviceClass that selects a pool, with optional driver parameters.
func (e *T) class(name, pool string, parameters ...string) {
	e.Helper()
	class := &resourceapi.DeviceClass{
		ObjectMeta: metav1.ObjectMeta{Name: e.className(name)},
		Spec: resourceapi.DeviceClassSpec{Selectors: []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{
			Expression: fmt.Sprintf(`device.driver == %q && device.attributes[%q].pool == %q`, driverName, driverName, pool),
		}}}},
	}
	for _, p := range parameters {
		class.Spec.Config = append(class.Spec.Config, resourceapi.DeviceClassConfiguration{
			DeviceConfiguration: opaque(p),
		})
	}
	_, err := e.Client.ResourceV1().DeviceClasses().Create(e.ctx, class, metav1.CreateOptions{})
	require.NoError(e, err)
}

func opaque(parameters string) resourceapi.DeviceConfiguration {
	return resourceapi.DeviceConfiguration{Opaque: &resourceapi.OpaqueDeviceConfiguration{
		Driver: driverName, Parameters: runtime.RawExtension{Raw: []byte(parameters)},
	}}
}

// request returns a request for one device of a class.
func (e *T) request(name, class string) resourceapi.DeviceRequest {
	return resourceapi.DeviceRequest{Name: name, Exactly: &resourceapi.ExactDeviceRequest{DeviceClassName: e.className(class)}}
}

// withIfName restricts a request to the device that has the given ifName attribute.
func withIfName(r resourceapi.DeviceRequest, ifName string) resourceapi.DeviceRequest {
	r.Exactly.Selectors = append(r.Exactly.Selectors, resourceapi.DeviceSelector{CEL: &resourceapi.CELDeviceSelector{
		Expression: fmt.Sprintf("device.attributes[%q].ifName == %q", driverName, ifName),
	}})
	return r
}

// config returns claim parameters for the named requests, or for all requests if none is named.
func config(parameters string, requests ...string) resourceapi.DeviceClaimConfiguration {
	return resourceapi.DeviceClaimConfiguration{Requests: requests, DeviceConfiguration: opaque(parameters)}
}

// template creates a ResourceClaimTemplate.
func (e *T) template(name string, requests []resourceapi.DeviceRequest, configs ...resourceapi.DeviceClaimConfiguration) {
	e.Helper()
	_, err := e.Client.ResourceV1().ResourceClaimTemplates(e.ns).Create(e.ctx, &resourceapi.ResourceClaimTemplate{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: resourceapi.ResourceClaimTemplateSpec{Spec: resourceapi.ResourceClaimSpec{
			Devices: resourceapi.DeviceClaim{Requests: requests, Config: configs},
		}},
	}, metav1.CreateOptions{})
	require.NoError(e, err)
}

// pod creates a privileged pod with one claim from each template, and does not wait for it to start. If node is empty,
// the scheduler chooses the node.
func (e *T) pod(name, node string, templates ...string) *corev1.Pod {
	e.Helper()
	pod := e.podObject(name, node)
	for i, t := range templates {
		claim := fmt.Sprintf("claim%d", i)
		pod.Spec.ResourceClaims = append(pod.Spec.ResourceClaims, corev1.PodResourceClaim{
			Name: claim, ResourceClaimTemplateName: ptr.To(t),
		})
		pod.Spec.Containers[0].Resources.Claims = append(pod.Spec.Containers[0].Resources.Claims, corev1.ResourceClaim{Name: claim})
	}
	return e.createPod(pod)
}

func (e *T) createPod(pod *corev1.Pod) *corev1.Pod {
	e.Helper()
	created, err := e.Client.CoreV1().Pods(e.ns).Create(e.ctx, pod, metav1.CreateOptions{})
	require.NoError(e, err)
	return created
}

// podObject returns a privileged pod without claims. If node is empty, the scheduler chooses the node.
func (e *T) podObject(name, node string) *corev1.Pod {
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.PodSpec{
			TerminationGracePeriodSeconds: ptr.To[int64](0),
			RestartPolicy:                 corev1.RestartPolicyNever,
			Containers: []corev1.Container{{
				Name: "app", Image: lab.TestImage, ImagePullPolicy: corev1.PullIfNotPresent,
				Command:         []string{"sleep", "1000000"},
				SecurityContext: &corev1.SecurityContext{Privileged: ptr.To(true)},
			}},
		},
	}
	if node != "" {
		pod.Spec.NodeSelector = map[string]string{corev1.LabelHostname: node}
	}
	return pod
}

// waitRunning waits until the pods exist and are in the Running phase.
func (e *T) waitRunning(names ...string) {
	e.Helper()
	for _, name := range names {
		e.eventually("pod "+name, func() string {
			pod, err := e.Client.CoreV1().Pods(e.ns).Get(e.ctx, name, metav1.GetOptions{})
			if err != nil {
				return err.Error()
			}
			if pod.Status.Phase != corev1.PodRunning {
				return fmt.Sprintf("is %s, want Running; events: %s", pod.Status.Phase, strings.Join(e.events(name), " | "))
			}
			return ""
		})
	}
}

// events returns the reason and message of each event of a pod. It omits the events of earlier pods with the same name.
func (e *T) events(pod string) []string {
	selector := "involvedObject.name=" + pod
	if p, err := e.Client.CoreV1().Pods(e.ns).Get(e.ctx, pod, metav1.GetOptions{}); err == nil {
		selector += ",involvedObject.uid=" + string(p.UID)
	}
	list, err := e.Client.CoreV1().Events(e.ns).List(e.ctx, metav1.ListOptions{FieldSelector: selector})
	if err != nil {
		return []string{err.Error()}
	}
	var messages []string
	for _, event := range list.Items {
		messages = append(messages, event.Reason+": "+event.Message)
	}
	return messages
}

// waitForEvent waits until one event of the pod contains all the given strings.
func (e *T) waitForEvent(pod string, words ...string) {
	e.Helper()
	e.eventually("event of pod "+pod, func() string {
		events := e.events(pod)
		found := slices.ContainsFunc(events, func(event string) bool { return containsAll(event, words) })
		return problemIf(!found, fmt.Sprintf("no event contains %q: %s", words, strings.Join(events, " | ")))
	})
}

// deletePods deletes pods and waits until they are gone from the API server.
func (e *T) deletePods(names ...string) {
	e.Helper()
	for _, name := range names {
		err := e.Client.CoreV1().Pods(e.ns).Delete(e.ctx, name, metav1.DeleteOptions{})
		require.True(e, err == nil || apierrors.IsNotFound(err), "delete pod %s: %v", name, err)
	}
	e.waitPodsGone(names...)
}

// getPod returns a pod of the test's namespace.
func (e *T) getPod(name string) *corev1.Pod {
	e.Helper()
	pod, err := e.Client.CoreV1().Pods(e.ns).Get(e.ctx, name, metav1.GetOptions{})
	require.NoError(e, err)
	return pod
}

// podNode returns the node that the pod is on.
func (e *T) podNode(name string) *lab.Node { return e.Node(e.getPod(name).Spec.NodeName) }

// mustInPod is inPod for a script that must succeed.
func (e *T) mustInPod(pod, script string) string {
	e.Helper()
	out, ok := e.inPod(pod, script)
	require.True(e, ok, "in pod %s: %s: %s", pod, script, out)
	return out
}

// interfaceProblem returns an empty string if the pod has the interface and it is up. Otherwise it describes the
// problem.
func (e *T) interfaceProblem(pod, name string) string {
	e.Helper()
	out, ok := e.inPod(pod, "ip -o link show up dev "+name+" | grep "+name)
	if !ok {
		return fmt.Sprintf("pod %s has no interface %s that is up: %s", pod, name, out)
	}
	return ""
}

// onNode runs a script on the node and fails the test if the script fails.
func (e *T) onNode(n *lab.Node, script string) string {
	e.Helper()
	out, err := n.Run(e.ctx, script)
	require.NoError(e, err)
	return out
}

// allocation is a row of the allocation table as cilium-dbg prints it.
type allocation struct {
	DeviceName     string
	Manager        string
	Pool           string
	PodUID         string
	ClaimUID       string
	Config         map[string]any
	Attachment     *struct{ SandboxID, NetNS, IfName string }
	PreparedDevice json.RawMessage
	Error          string
}

// table returns a StateDB table of a node's agent in the format of cilium-dbg, without the cost of running cilium-dbg.
// It retries, because the agent may still be starting, for example in the cleanup of a test that failed while the agent
// was down.
func (e *T) table(n *lab.Node, name string) (rows json.RawMessage) {
	e.Helper()
	e.eventually("table "+name, func() string {
		socket := debugapi.DefaultSocketPath
		if e.inChart {
			socket = deploy.AgentSocket(e.agentPods()[n.Name()].UID)
		}
		var err error
		rows, err = deploy.DumpTable(e.ctx, n, socket, name)
		if err != nil {
			return err.Error()
		}
		return ""
	})
	return rows
}

// allocations returns the allocation table of a node's agent.
func (e *T) allocations(n *lab.Node) []allocation {
	e.Helper()
	var rows []allocation
	require.NoError(e, json.Unmarshal(e.table(n, "networkdriver-dra-allocations"), &rows))
	return rows
}

// waitNoAllocations waits until the node's allocation table is empty.
func (e *T) waitNoAllocations(n *lab.Node) {
	e.Helper()
	e.waitForAllocations(n, 0)
}

// cleanUp deletes the pods, claims, templates, DeviceClasses and NodeConfigs of the test.
func (e *T) cleanUp() {
	e.Helper()
	pods, err := e.Client.CoreV1().Pods(e.ns).List(e.ctx, metav1.ListOptions{})
	require.NoError(e, err)
	var names []string
	for _, p := range pods.Items {
		names = append(names, p.Name)
	}
	e.deletePods(names...)
	all := metav1.ListOptions{}
	require.NoError(e, e.Client.ResourceV1().ResourceClaimTemplates(e.ns).DeleteCollection(e.ctx, metav1.DeleteOptions{}, all))
	require.NoError(e, e.Client.ResourceV1().ResourceClaims(e.ns).DeleteCollection(e.ctx, metav1.DeleteOptions{}, all))
	classes, err := e.Client.ResourceV1().DeviceClasses().List(e.ctx, all)
	require.NoError(e, err)
	for _, class := range classes.Items {
		if strings.HasPrefix(class.Name, e.className("")) {
			require.NoError(e, e.Client.ResourceV1().DeviceClasses().Delete(e.ctx, class.Name, metav1.DeleteOptions{}))
		}
	}
	for _, n := range e.nodes {
		e.waitNoAllocations(n)
		err := e.Dynamic.Resource(nodeConfigs).Delete(e.ctx, n.Name(), metav1.DeleteOptions{})
		require.True(e, err == nil || apierrors.IsNotFound(err), "delete NodeConfig %s: %v", n.Name(), err)
	}
	e.waitNoSlices()
}

// waitNoSlices waits until the test's nodes publish nothing.
func (e *T) waitNoSlices() {
	e.Helper()
	for _, n := range e.nodes {
		e.eventually("slices of "+n.Name(), func() string {
			s := e.slices(n.Name())
			return problemIf(len(s) > 0, fmt.Sprintf("%d ResourceSlices still exist", len(s)))
		})
	}
}

// step is a subtest.
type step struct {
	name string
	run  func(*T)
}

// runSteps runs the steps in order and stops at the first failure.
func (e *T) runSteps(steps []step) {
	for _, step := range steps {
		if !e.Run(step.name, func(t *testing.T) {
			s := *e
			s.T = t
			s.ctx = t.Context()
			step.run(&s)
		}) {
			return
		}
	}
}

// mustShell runs a script in the repository's root, as a cluster user would. It fails the test if the script fails.
func (e *T) mustShell(script string) string {
	e.Helper()
	out, err := e.Shell(e.ctx, repository, script, nil)
	require.NoError(e, err, "%s\n%s", script, out)
	return out
}

// runEach runs steps that do not depend on each other, so that one failure does not hide another.
func (e *T) runEach(steps []step) {
	for _, s := range steps {
		e.runSteps([]step{s})
	}
}

// one returns the request "net" for one device of a class.
func (e *T) one(class string) []resourceapi.DeviceRequest {
	return []resourceapi.DeviceRequest{e.request("net", class)}
}

// waitForAllocations waits until the node's allocation table has this many rows.
func (e *T) waitForAllocations(n *lab.Node, count int) {
	e.Helper()
	e.eventually("allocation table of "+n.Name(), func() string {
		rows := e.allocations(n)
		return problemIf(len(rows) != count, fmt.Sprintf("want %d rows: %+v", count, rows))
	})
}
