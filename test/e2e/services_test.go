// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
)

func TestServicesWithIPTables(t *testing.T) {
	imagesOnNamespaces(t, 2, lab.NodeOptions{KubeProxy: lab.IPTables}).testServices()
}

// TestServicesWithNFTables also has another primary network, the real kubelet, and a kernel without one module.
func TestServicesWithNFTables(t *testing.T) {
	if os.Getenv(lab.KubeProxyEnv) != lab.NFTables {
		t.Skip("the cluster needs kube-proxy; run make test-e2e AREA=" + t.Name())
	}
	e := startWithoutDriver(t)
	e.onNode(e.node, "echo install nf_conntrack_bridge false >/etc/modprobe.d/missing.conf")
	e.testServices()
	require.NotContains(e, e.onNode(e.node, "lsmod"), "nf_conntrack_bridge")
}

// webServer is a Deployment behind a Service. It takes a name, a node, a number for its ports, and its limits.
const webServer = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: %[1]s}
spec:
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata: {labels: {app: %[1]s}}
    spec:
      nodeSelector: {kubernetes.io/hostname: %[2]s}
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: ` + lab.TestImage + `
        command: [busybox, nc, -ll, -p, "80", -e, busybox, echo, %[1]s]
        ports: [{containerPort: 80, hostPort: 808%[3]d}]
        resources: {limits: {%[4]s}}
---
apiVersion: v1
kind: Service
metadata: {name: %[1]s}
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  selector: {app: %[1]s}
  ports: [{port: 80, nodePort: 3008%[3]d}]
`

// balancer is the LoadBalancer address of the workload without a second network.
const balancer = "10.88.0.240"

// testServices checks the table "What reaches what" of routes-and-eth0.md, for a network with DHCP and one with a
// gateway.
func (e *T) testServices() {
	own, other := e.nodes[0], e.nodes[1]
	dhcp, err := e.StartLANServer(e.TempDir())
	require.NoError(e, err)
	e.stopAtEnd(dhcp)
	dns, err := e.StartDNS(e.ctx, e.TempDir())
	require.NoError(e, err)
	e.stopAtEnd(dns)

	deploy := func(name string, number int, limits string) {
		e.mustShell("kubectl apply -f - <<'END'" + fmt.Sprintf(webServer, name, own.Name(), number, limits) + "END")
	}
	deploy("plain", 0, "")
	e.mustShell(`kubectl patch service plain --subresource=status -p '{"status":{"loadBalancer":{"ingress":[{"ip":"` +
		balancer + `"}]}}}'`)
	e.installChart("networkPolicy.enabled=true")
	// Like MetalLB, the node answers ARP requests for an address that its NIC does not have.
	e.onNode(own, "ip route replace local "+balancer+" dev lo")
	e.mustShell(`kubectl ndev create lan --dhcp --multicast
kubectl ndev create fixed --subnet 10.88.0.0/24 --range 10.88.0.150-10.88.0.159 --gateway 10.88.0.1 --multicast \
  --interface lan
kubectl patch ndnet fixed --type=merge -p '{"spec":{"policy":{}}}'`)
	deploy("lan", 1, "networkdriver.cilium.io/lan: 1")
	deploy("fixed", 2, "networkdriver.cilium.io/fixed: 1")
	e.mustShell("kubectl wait --for=condition=Available --timeout=5m deployment --all")

	for number, name := range []string{"plain", "lan", "fixed"} {
		pod := e.podOfWorkload(name)
		for _, client := range []string{lab.LANServerAddress, e.RemoteAddress()} {
			e.requireServes(name, e.netNSClient(client, own.Address(), 30080+number))
			e.requireServes(name, e.netNSClient(client, own.Address(), 8080+number))
		}
		for _, n := range e.nodes {
			e.requireServes(name, e.nodeClient(n, pod.Status.PodIP))
			e.waitReachable(pod.Name, n.Address())
		}
		e.requireServes("plain", e.podClient(pod, "plain.default.svc.cluster.local"))
		e.requireServes("plain", e.podClient(pod, balancer))
		if name == "plain" {
			continue
		}
		onLAN := e.leaseOf(pod.Name)
		e.requireServes(name, e.podClient(e.podOfWorkload("plain"), name+".default.svc.cluster.local"))
		e.requireServes(name, e.netNSClient(lab.LANServerAddress, onLAN, 80))
		e.requireServes(name, e.netNSClient(e.RemoteAddress(), onLAN, 80))
		e.requireServes(name, e.nodeClient(other, onLAN))
		require.NotContains(e, e.nodeClient(own, onLAN)(), name, "a parent cannot reach its subinterface")
		e.requireDiscovery(pod, onLAN)
	}
	e.deleteLinkWithPolicy(e.podOfWorkload("fixed"))
}

func (e *T) podOfWorkload(name string) *corev1.Pod {
	pods, err := e.Client.CoreV1().Pods(e.ns).List(e.ctx, metav1.ListOptions{LabelSelector: "app=" + name})
	require.NoError(e, err)
	require.Len(e, pods.Items, 1)
	return &pods.Items[0]
}

// webClient makes one connection, and returns the answer or the failure.
type webClient func() string

func (e *T) requireServes(name string, connect webClient) {
	e.Helper()
	e.eventually("the answer of "+name, func() string {
		answer := connect()
		return problemIf(!regexp.MustCompile(`^`+name+`\s*$`).MatchString(answer), "got: "+answer)
	})
}

func (e *T) netNSClient(from, to string, port int) webClient {
	return func() (answer string) {
		dialer := net.Dialer{Deadline: time.Now().Add(10 * time.Second), LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
		conn, err := testenv.InNetNS(e.NetNS(), func() (net.Conn, error) {
			return dialer.Dial("tcp", fmt.Sprint(to, ":", port))
		})
		if err != nil {
			return err.Error()
		}
		defer conn.Close()
		require.NoError(e, conn.SetDeadline(dialer.Deadline))
		_, _ = fmt.Fscan(conn, &answer)
		return answer
	}
}

func (e *T) nodeClient(n *lab.Node, to string) webClient {
	return func() string { return e.onNode(n, "timeout 10 bash -c 'cat </dev/tcp/"+to+"/80' 2>&1 || true") }
}

func (e *T) podClient(pod *corev1.Pod, to string) webClient {
	return func() string {
		answer, _ := e.inPod(pod.Name, "timeout 10 busybox nc "+to+" 80 </dev/null")
		return answer
	}
}

// requireDiscovery pings all hosts without naming an interface, and receives that on a host of the LAN.
func (e *T) requireDiscovery(pod *corev1.Pod, source string) {
	for _, to := range []string{"224.0.0.1", "255.255.255.255"} {
		conn, err := testenv.InNetNS(e.NetNS(), func() (net.PacketConn, error) { return net.ListenPacket("ip4:1", to) })
		require.NoError(e, err)
		defer conn.Close()
		out, _ := e.inPod(pod.Name, "busybox ping -c 1 -W 1 "+to)
		require.NoError(e, conn.SetDeadline(time.Now().Add(30*time.Second)))
		_, sender, err := conn.ReadFrom(make([]byte, 128))
		require.NoError(e, err, out)
		require.Equal(e, source, sender.String())
	}
}

// deleteLinkWithPolicy requires the agent to report and replace a missing link that has firewall rules.
func (e *T) deleteLinkWithPolicy(pod *corev1.Pod) {
	waitForHealth := func(want metav1.ConditionStatus) {
		e.eventually("the claim's health", func() string {
			claim, err := e.Client.ResourceV1().ResourceClaims(e.ns).
				Get(e.ctx, pod.Status.ExtendedResourceClaimStatus.ResourceClaimName, metav1.GetOptions{})
			require.NoError(e, err)
			found := claim.Status.Devices[0].Conditions
			return problemIf(!meta.IsStatusConditionPresentAndEqual(found, "Healthy", want), fmt.Sprintf("%+v", found))
		})
	}
	waitForHealth(metav1.ConditionTrue)
	// The agent replaces a deleted link at once, unless another link has its name.
	e.mustInPod(pod.Name, "ip link set lan down && ip link set lan name old && ip link add lan type veth && ip link delete old")
	waitForHealth(metav1.ConditionFalse)
	require.Never(e, func() bool { return e.agentPods()[pod.Spec.NodeName].Status.ContainerStatuses[0].RestartCount > 0 },
		25*time.Second, 4*time.Second, "the agent must survive two scans")
	e.mustInPod(pod.Name, "ip link delete lan")
	waitForHealth(metav1.ConditionTrue)
	e.requireServes("fixed", e.netNSClient(e.RemoteAddress(), e.leaseOf(pod.Name), 80))
}
