// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"

	"github.com/containerd/nri/pkg/adaptation"
	"github.com/containerd/nri/pkg/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go4.org/netipx"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/test/hostnode"
)

var (
	agentProgram = flag.String("agent", "", "The agent's program, from make build; the gate hook must be beside it")
	otherAgent   = flag.String("compare", "", "Another agent's program, which is measured in the same run")
)

// realAgent is the agent's program on a node, with the parts of kubelet and of the runtime that call it.
type realAgent struct {
	pid     int
	kubelet *kubelet
	runtime *adaptation.Adaptation
	// running holds each *api.PodSandbox as a key. An agent that was too slow for a hook connects again and gets them.
	running sync.Map
	// parent is the slice with the node's one device.
	parent resourceapi.ResourceSliceSpec
}

// realDriver gives pods their interfaces through real agents.
type realDriver struct {
	*cluster
	// suffix follows the name of each Node, so that another driver's agents can use the same network namespaces.
	suffix string
	// hook is the path of the gate hook.
	hook   string
	agents map[*realNode]*realAgent
	pods   map[*sandbox]*realPod
}

type realPod struct {
	pod
	object  *corev1.Pod
	sandbox *api.PodSandbox
}

// installRealDriver installs the driver for macvlan interfaces in the subnet, but starts no agent. The subnet is one
// range, and its mode Report makes no pod wait for a probe.
func (c *cluster) installRealDriver(subnet netip.Prefix) *realDriver {
	return c.installRealDriverWith(fmt.Sprintf(`{cidr: %s, ranges: [{from: %s, to: %s}]}`,
		subnet, subnet.Addr().Next(), netipx.PrefixLastIP(subnet).Prev()))
}

// setDetection replaces the network's duplicateAddressDetection with a value in YAML.
func (c *cluster) setDetection(mode string) {
	patch, err := yaml.YAMLToJSON([]byte(`{spec: {duplicateAddressDetection: ` + mode + `}}`))
	require.NoError(c.tb, err)
	require.NoError(c.tb, c.admin.RESTClient().Patch(kubetypes.MergePatchType).
		AbsPath(customAPI, "v2alpha1", v2alpha1.NetworkResource, network).Body(patch).Do(c.tb.Context()).Error())
	c.awaitNetwork(func(n *v2alpha1.CiliumNetworkDriverNetwork) bool {
		return n.Status.ObservedGeneration == n.Generation
	})
}

// probingDriver is the driver on a network without a mode, whose pods wait for a probe.
type probingDriver struct{ *realDriver }

func (d probingDriver) name() string { return d.realDriver.name() + " with the probe" }

func (d probingDriver) schedule(sandboxes []*sandbox) {
	d.setDetection("null")
	d.realDriver.schedule(sandboxes)
}

func (d probingDriver) awaitReleased(taken int) {
	d.realDriver.awaitReleased(taken)
	d.setDetection("Report")
}

// installRealDriverWith is [cluster.installRealDriver] for a subnet in YAML.
func (c *cluster) installRealDriverWith(subnet string) *realDriver {
	require.NotEmpty(c.tb, *agentProgram, "Run this benchmark with make, which sets -agent.")
	return c.installForMacvlan(`duplicateAddressDetection: Report, subnets: [` + subnet + `]`)
}

func (c *cluster) installForMacvlan(networkFields string) *realDriver {
	c.installWith(`{macvlan: {enabled: true, parents: [{ifName: `+parentName+`, links: 256}]}}`, networkFields)
	return c.newRealDriver("")
}

func (c *cluster) newRealDriver(suffix string) *realDriver {
	return &realDriver{
		cluster: c, suffix: suffix, hook: filepath.Join(filepath.Dir(*agentProgram), "networkdriver-hook"),
		agents: map[*realNode]*realAgent{}, pods: map[*sandbox]*realPod{},
	}
}

// startAgent starts the program on the node, and waits until it has published the node's NIC.
func (d *realDriver) startAgent(node *realNode, program string, flags ...string) *realAgent {
	tb := d.tb
	ctx := d.tb.Context()
	dir := hostnode.SocketDir(d.tb)
	a := &realAgent{kubelet: &kubelet{root: dir}}
	a.runtime = hostnode.StartRuntime(tb, dir, &a.running)
	flags = append(flags, "--node-name="+node.name+d.suffix, "--k8s-kubeconfig-path="+d.kubeconfig(agentUser, ""),
		"--gate-hook-path="+d.hook)
	a.pid = hostnode.StartDaemon(tb, hostnode.Agent(tb, node.netns, dir, program, flags...))
	require.NoError(tb, a.kubelet.register(ctx))
	require.EventuallyWithT(tb, func(t *assert.CollectT) {
		list, err := d.admin.ResourceV1().ResourceSlices().List(ctx,
			metav1.ListOptions{FieldSelector: "spec.nodeName=" + node.name + d.suffix})
		require.NoError(t, err)
		require.Len(t, list.Items, 1)
		require.Len(t, list.Items[0].Spec.Devices, 1)
		a.parent = list.Items[0].Spec
	}, patience, tick)
	d.agents[node] = a
	return a
}

// programs returns the agents to compare, by the name that their metrics get.
func programs() map[string]string {
	if *otherAgent == "" {
		return map[string]string{"agent": *agentProgram}
	}
	return map[string]string{"agent": *agentProgram, "other": *otherAgent}
}

// start is [realDriver.attach], and waits for the pod's address.
func (d *realDriver) start(s *sandbox) error {
	if err := d.attach(s); err != nil {
		return err
	}
	_, err := s.awaitAddress()
	return err
}

func (d *realDriver) name() string { return "this driver" + d.suffix }
func (d *realDriver) user() string { return agentUser }

func (d *realDriver) cpuSeconds() float64 {
	sum := d.cluster.cpuSeconds(d.operatorPID)
	for _, a := range d.agents {
		sum += d.cluster.cpuSeconds(a.pid)
	}
	return sum
}

func (d *realDriver) fill(taken []netip.Addr) {
	const path = customAPI + "/v2alpha1/" + v2alpha1.AddressResource
	d.deleteAll(path)
	each(d.tb, taken, 8, func(addr netip.Addr) error {
		manifest, err := yaml.Marshal(addressObject(addr))
		return errors.Join(err, d.create(path, string(manifest)))
	})
	d.awaitUsed(len(taken))
}

// schedule does the work of the claim controller and the scheduler.
func (d *realDriver) schedule(sandboxes []*sandbox) {
	d.deleteAll("/api/v1/namespaces/default/pods")
	d.deleteAll("/apis/resource.k8s.io/v1/namespaces/default/resourceclaims")
	var claims []*pod
	for _, s := range sandboxes {
		d.pods[s] = &realPod{}
		claims = append(claims, &d.pods[s].pod)
	}
	each(d.tb, sandboxes, 8, func(s *sandbox) error { return d.createPod(s, metav1.NamespaceDefault, network, 1) })
	d.createClaims(claims)
}

// place schedules one more pod.
func (d *realDriver) place(s *sandbox, namespace, network string, interfaces int) {
	d.pods[s] = &realPod{}
	require.NoError(d.tb, d.createPod(s, namespace, network, interfaces))
	d.createClaims([]*pod{&d.pods[s].pod})
}

func (d *realDriver) createPod(s *sandbox, namespace, network string, interfaces int) (err error) {
	ctx := d.tb.Context()
	pods := d.admin.CoreV1().Pods(namespace)
	p := d.pods[s]
	name := string(uuid.NewUUID())
	p.object, err = pods.Create(ctx, newPod(name, s.node.name+d.suffix), metav1.CreateOptions{})
	if err != nil {
		return err
	}
	p.claim = d.agents[s.node].newClaim(p.object, network, interfaces)
	p.sandbox = &api.PodSandbox{
		Id: name, Name: name, Namespace: namespace, Uid: string(p.object.UID),
		Linux: &api.LinuxPodSandbox{Namespaces: []*api.LinuxNamespace{{Type: "network", Path: s.path}}},
	}
	p.object.Status.ResourceClaimStatuses = []corev1.PodResourceClaimStatus{{Name: "net", ResourceClaimName: &name}}
	_, err = pods.UpdateStatus(ctx, p.object, metav1.UpdateOptions{})
	return err
}

func newPod(name, node string) *corev1.Pod {
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.PodSpec{
		NodeName:       node,
		ResourceClaims: []corev1.PodResourceClaim{{Name: "net", ResourceClaimTemplateName: new(network)}},
		Containers: []corev1.Container{{
			Name: "app", Image: "app", Resources: corev1.ResourceRequirements{Claims: []corev1.ResourceClaim{{Name: "net"}}},
		}},
	}}
}

// newClaim returns the pod's generated claim, with a share of the node's NIC for each interface.
func (a *realAgent) newClaim(owner *corev1.Pod, network string, interfaces int) *resourceapi.ResourceClaim {
	nic := a.parent.Devices[0]
	claim := claimtest.NewClaim(owner.Name)
	links := slices.Collect(maps.Keys(nic.Capacity))[0]
	for i := range interfaces {
		name := fmt.Sprint("net", i+1)
		claimtest.With(name, nic.Name)(claim)
		claimtest.FromClaim(fmt.Sprintf(`{"network":%q,"podIfName":%q}`, network, name), name)(claim)
		result := &claim.Status.Allocation.Devices.Results[i]
		result.Pool = a.parent.Pool.Name
		result.ShareID = new(uuid.NewUUID())
		result.ConsumedCapacity = map[resourceapi.QualifiedName]resource.Quantity{links: resource.MustParse("1")}
	}
	claim.Namespace = owner.Namespace
	claim.UID = ""
	claim.Annotations = map[string]string{"resource.kubernetes.io/pod-claim-name": "net"}
	claim.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(owner, corev1.SchemeGroupVersion.WithKind("Pod"))}
	claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: owner.Name, UID: owner.UID}}
	return claim
}

func (d *realDriver) attach(s *sandbox) error { return d.attachAround(s, func() {}) }

func (d *realDriver) attachAround(s *sandbox, buildSandbox func()) error {
	ctx := d.tb.Context()
	a := d.agents[s.node]
	p := d.pods[s]
	if err := a.kubelet.prepare(ctx, &p.pod); err != nil {
		return err
	}
	buildSandbox()
	// Like containerd, this holds one lock for all pods of the node.
	defer a.runtime.BlockPluginSync().Unblock()
	a.running.Store(p.sandbox, true)
	return a.runtime.RunPodSandbox(ctx, &api.RunPodSandboxRequest{Pod: p.sandbox})
}

// terminate marks the pods as deleted, which is why kubelet would stop them.
func (d *realDriver) terminate(sandboxes []*sandbox) {
	each(d.tb, sandboxes, 8, func(s *sandbox) error {
		pod := d.pods[s].object
		return d.admin.CoreV1().Pods(pod.Namespace).Delete(d.tb.Context(), pod.Name, metav1.DeleteOptions{})
	})
}

func (d *realDriver) stop(s *sandbox) error {
	a := d.agents[s.node]
	p := d.pods[s]
	a.running.Delete(p.sandbox)
	return a.runtime.StopPodSandbox(d.tb.Context(), &api.StopPodSandboxRequest{Pod: p.sandbox})
}

func (d *realDriver) release(s *sandbox) error {
	ctx := d.tb.Context()
	a := d.agents[s.node]
	p := d.pods[s]
	return errors.Join(d.stop(s), a.kubelet.unprepare(ctx, &p.pod),
		a.runtime.RemovePodSandbox(ctx, &api.RemovePodSandboxRequest{Pod: p.sandbox}))
}

// awaitReleased waits for the operator's count, because agents delete Address objects in the background.
func (d *realDriver) awaitReleased(taken int) { d.awaitUsed(taken) }
