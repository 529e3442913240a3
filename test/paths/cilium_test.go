// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package paths

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	typedv1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
)

var realCilium = flag.String("cilium", "", `Use the real Cilium in place of the models: "tunnel" or "native"`)

// ciliumModes are a tunnel with kube-proxy, and native routing with kube-proxy replacement and BPF masquerading.
var ciliumModes = map[string]lab.NodeOptions{
	"tunnel": {KubeProxy: lab.IPTables},
	"native": {CiliumValues: `{routingMode: native, autoDirectNodeRoutes: true, bpf: {masquerade: true},
  ipv4NativeRoutingCIDR: 10.244.0.0/16, ipv6NativeRoutingCIDR: "fd00::af4:0/112"}`},
}

// assigned has the addresses that the real Cilium has chosen in place of those in the tests.
var assigned = map[string]string{}

// ciliumCluster is a cluster of two namespace nodes with the real Cilium. The test attaches the second network itself.
type ciliumCluster struct {
	typedv1.CoreV1Interface
	read  *reader.Reader
	nodes []*lab.Node
	pods  int
	// cgroup is that of this process, and ownCgroup the one in which it has started.
	cgroup, ownCgroup string
}

func newCiliumSite(t *testing.T) *site { return newCiliumSiteWith(t, "") }

// newCiliumSiteWith has the Helm values of the mode, or else the given ones.
func newCiliumSiteWith(t *testing.T, values string) *site {
	options, found := ciliumModes[*realCilium]
	require.True(t, found, "-cilium must be tunnel or native")
	options.CiliumValues = cmp.Or(options.CiliumValues, values)
	options.Namespaces = true
	options.PrimaryNetwork = lab.Cilium
	l, err := lab.Up(t.Context(), lab.Options{NodeOptions: options, Nodes: 2, State: "../../_out/paths-" + *realCilium})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Down()) })
	client, err := l.Client()
	require.NoError(t, err)
	config, err := clientcmd.BuildConfigFromFlags("", l.Kubeconfig())
	require.NoError(t, err)
	read, err := reader.Connect(config, "paths")
	require.NoError(t, err)
	c := &ciliumCluster{CoreV1Interface: client.CoreV1(), read: read, nodes: l.Nodes()}
	c.rememberCgroup(t)

	s := &site{nic: "mgmt0", lanSwitch: "br-mgmt", cilium: c, hosts: map[string]string{
		router: l.NetNS(), lanHost: newHost(t), remoteHost: newHost(t),
	}}
	for _, n := range c.nodes {
		s.hosts[n.Address()] = n.ProcDir() + "/ns/net"
		serve(t, s.hosts[n.Address()])
	}
	s.addRemoteHost(t)
	testenv.IP(t, l.NetNS(), "link add lan-host up master br-mgmt type veth peer name nic netns "+s.hosts[lanHost])
	ip(t, s.hosts[lanHost], bothFamilies, "link set nic up\naddress add 10.88.0.2/24 dev nic\nroute add default via 10.88.0.1")
	c.addServices(t)
	s.hosts["10.244.1.9"], s.hosts["10.244.2.9"] = c.newPod(t, 1, "10.244.1.9"), c.newPod(t, 2, "10.244.2.9")
	return s
}

func (c *ciliumCluster) exactRanges(t *testing.T) clusterranges.Exact {
	sources := &clusterranges.Sources{}
	require.NoError(t, c.read.Nodes(t.Context(), "", sources.AddNode))
	exact, err := c.read.ClusterRanges(t.Context(), sources)
	require.NoError(t, err)
	return exact
}

// addServices creates what [proxyRules] models.
func (c *ciliumCluster) addServices(t *testing.T) {
	add := func(name, backend, clusterIP string, nodePorts int32, local bool) *corev1.Service {
		service := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.ServiceSpec{
			Type: corev1.ServiceTypeLoadBalancer, Selector: map[string]string{"address": backend},
			ClusterIP: clusterIP, ClusterIPs: []string{clusterIP, ipv6.of(clusterIP)},
			IPFamilyPolicy: new(corev1.IPFamilyPolicyRequireDualStack),
		}}
		if local {
			service.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
		}
		for i, port := range []corev1.ServicePort{
			{Protocol: "TCP", Port: serverPort}, {Protocol: "UDP", Port: serverPort}, {Protocol: "UDP", Port: plainPort},
		} {
			port.Name = fmt.Sprint("p", i)
			port.NodePort = nodePorts + port.Port
			port.TargetPort = intstr.FromInt32(port.Port)
			service.Spec.Ports = append(service.Spec.Ports, port)
		}
		service, err := c.Services("default").Create(t.Context(), service, metav1.CreateOptions{})
		require.NoError(t, err)
		return service
	}
	add("own", podAddress, ownService, clusterPorts, false)
	add("local", podAddress, "10.96.0.21", localPorts, true)
	other := add("other", "10.244.2.9", otherService, otherPorts, false)
	other.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: loadBalancer}, {IP: ipv6.of(loadBalancer)}}
	_, err := c.Services("default").UpdateStatus(t.Context(), other, metav1.UpdateOptions{})
	require.NoError(t, err)
}

// newPod starts the pod that the tests know by an address, and returns its network namespace.
func (c *ciliumCluster) newPod(t *testing.T, node int, address string, sysctls ...string) (netns string) {
	c.pods++
	n := c.nodes[node-1]
	pods := c.Pods("default")
	pod, err := pods.Create(t.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("pod", c.pods), Labels: map[string]string{"address": address}},
		Spec: corev1.PodSpec{
			NodeName: n.Name(), TerminationGracePeriodSeconds: new(int64(0)),
			Containers: []corev1.Container{{Name: "app", Image: lab.TestImage}},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, pods.Delete(context.Background(), pod.Name, metav1.DeleteOptions{})) })
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		current, err := pods.Get(t.Context(), pod.Name, metav1.GetOptions{})
		require.NoError(c, err)
		require.Equal(c, corev1.PodRunning, current.Status.Phase)
		pod = current
	}, 15*time.Minute, 50*time.Millisecond) // The first pod waits until Cilium has compiled its programs.

	all, _ := filepath.Glob(filepath.Join(n.ProcDir(), "root", "run/netns/*"))
	for _, path := range all {
		// An earlier pod's namespace may be gone by now.
		if out, _ := testenv.Command(t, path, "ip", "address").Output(); strings.Contains(string(out), " "+pod.Status.PodIP+"/") {
			netns = path
		}
	}
	require.NotEmpty(t, netns)
	for i, f := range bothFamilies {
		assigned[f.literal(address)] = pod.Status.PodIPs[i].IP
		if node == 1 {
			route := testenv.IP(t, netns, f.of("route get "+remoteHost))
			assigned[f.literal("10.244.1.1")] = regexp.MustCompile(`via (\S+)`).FindStringSubmatch(route)[1]
		}
	}
	prepareHost(t, netns, sysctls...)
	return netns
}

func (c *ciliumCluster) rememberCgroup(t *testing.T) {
	ofNode, nodeErr := c.nodes[0].Cgroup()
	own, err := os.ReadFile("/proc/self/cgroup")
	require.NoError(t, nodeErr)
	require.NoError(t, err)
	c.ownCgroup = filepath.Join(filepath.Dir(ofNode), regexp.MustCompile(`(?m)^0::(.*)$`).FindStringSubmatch(string(own))[1])
	c.cgroup = c.ownCgroup
	t.Cleanup(func() { c.enter(t, lanHost) })
}

// enter moves this process into the cgroup of a host's node, because the socket load balancer serves only that.
func (c *ciliumCluster) enter(t *testing.T, host string) {
	cgroup := c.ownCgroup
	for i, n := range c.nodes {
		if host == n.Address() || netip.MustParsePrefix(fmt.Sprintf("10.244.%d.0/24", i+1)).Contains(netip.MustParseAddr(host)) {
			cgroup, _ = n.Cgroup()
		}
	}
	if cgroup != c.cgroup {
		require.NoError(t, os.WriteFile(filepath.Join(cgroup, "cgroup.procs"), []byte("0"), 0))
		c.cgroup = cgroup
	}
}

// onCilium returns the scenario that is closest on the real Cilium. Its pods have both families, and its NIC is no bridge.
func (s scenario) onCilium() scenario {
	s.overlay = false
	s.families = bothFamilies
	if s.kind == "bridge port" {
		s.kind = "NIC"
	}
	return s
}
