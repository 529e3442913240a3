// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/test/lab"
)

// This file has the measurements of "make bench-failover".

// serveWithKeepalived has keepalived's default timers. Both scripts answer for five seconds after SIGTERM.
const (
	serveAlone          = serveOwnName + ` & trap 'sleep 5; exit' TERM; wait`
	serveWithKeepalived = `echo 127.0.0.1 $(hostname) >> /etc/hosts # keepalived would otherwise wait for DNS at its start
echo 'global_defs {
  router_id dns
}
vrrp_instance dns {
  interface lan
  virtual_router_id 54
  priority 100
  nopreempt
  virtual_ipaddress {
    10.53.0.54/24
  }
}' > /keepalived.conf
` + serveOwnName + ` &
/usr/sbin/keepalived --dont-fork --log-console --vrrp --use-file /keepalived.conf --pid /main.pid --vrrp_pid /vrrp.pid &
trap "kill $!; sleep 5; exit" TERM; wait`
)

// twoReplicas returns a Deployment that is spread as that of the guide.
func twoReplicas(name, script string, capabilities ...string) string {
	container, _ := json.Marshal(map[string]any{
		"name": "dns", "image": lab.KeepalivedImage, "command": []string{"sh", "-c", script},
		"securityContext": map[string]any{"capabilities": map[string]any{"add": capabilities}},
		"resources":       map[string]any{"claims": []any{map[string]any{"name": "lan"}}},
	})
	return fmt.Sprintf(`apiVersion: apps/v1
kind: Deployment
metadata: {name: %s}
spec:
  replicas: 2
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata: {labels: {app: %[1]s, role: server}}
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: %[1]s}}, matchLabelKeys: [pod-template-hash]}
      resourceClaims: [{name: lan, resourceClaimTemplateName: lan}]
      containers: [%s]
`, name, container)
}

// failoverRace has two DNS servers, which meet each event at the same moment. The first has the address of a Service,
// and the second that of keepalived.
type failoverRace struct {
	*T
	clients []*dnsClient
}

// TestFailoverBesideKeepalived compares for how long the clients get no answer.
func TestFailoverBesideKeepalived(t *testing.T) {
	const rounds = 5
	e := chartOnNamespaces(t, 2, "operator.replicas=2")
	require.NoError(e, e.ImportKeepalived(e.ctx))
	e.mustShell("kubectl ndev create lan --macvlan " + lab.Uplink + e.routeUntaggedLAN().flags() + ` --dry-run=client -o json |
  jq '.items[0].spec.device.podCapabilities = "NetAdmin"' | kubectl apply -f -
kubectl wait --for=condition=Serving --timeout=3m ndnet/lan`)
	e.mustShell(applying(serviceWithAddress("dns", "lan", "10.53.0.53") + "---\n" + twoReplicas("dns", serveAlone) +
		"---\n" + twoReplicas("vrrp", serveWithKeepalived, "NET_ADMIN")))
	r := &failoverRace{T: e, clients: []*dnsClient{e.startDNSClient("", "10.53.0.53"), e.startDNSClient("", "10.53.0.54")}}

	for _, event := range []struct {
		name  string
		limit float64
		// prepare returns the event.
		prepare func() func()
	}{
		{"deleted pod", 1, r.prepareDeletion}, {"rolling update", 1, r.prepareUpdate},
		{"drain", 1, r.prepareDrain}, {"power cut", 1.5, r.preparePowerCut},
	} {
		losses := make([][]time.Duration, len(r.clients))
		for range rounds {
			r.settle()
			for i, lost := range r.measure(event.prepare()) {
				losses[i] = append(losses[i], lost)
			}
		}
		ours := slices.Sorted(slices.Values(losses[0]))[rounds/2]
		theirs := slices.Sorted(slices.Values(losses[1]))[rounds/2]
		ratio := ours.Seconds() / theirs.Seconds()
		t.Logf("%s: %s against keepalived's %s, a ratio of %.2f; all rounds: %v", event.name, ours, theirs, ratio, losses)
		assert.LessOrEqual(t, ratio, event.limit, event.name)
	}
}

func (r *failoverRace) measure(event func()) (losses []time.Duration) {
	holders := r.holders()
	var marks []int
	for _, c := range r.clients {
		marks = append(marks, c.mark())
	}
	event()
	for i, c := range r.clients {
		require.NotEqual(r, holders[i], c.awaitAnswer())
		_, lost := c.since(marks[i])
		losses = append(losses, lost)
	}
	return losses
}

func (r *failoverRace) holders() (pods []string) {
	for _, c := range r.clients {
		pods = append(pods, c.awaitAnswer())
	}
	return pods
}

// settle waits until each server has two ready pods and no other, and keepalived's backup has heard its master.
func (r *failoverRace) settle() {
	r.eventually("two pods of each server", func() string {
		pods, err := r.Client.CoreV1().Pods(r.ns).List(r.ctx, metav1.ListOptions{LabelSelector: "role=server"})
		require.NoError(r, err)
		isUnsettled := func(p corev1.Pod) bool { return p.DeletionTimestamp != nil || p.Status.Phase != corev1.PodRunning }
		return problemIf(len(pods.Items) != 4 || slices.ContainsFunc(pods.Items, isUnsettled), "others are there")
	})
	r.waitForOutput("kubectl get ndaddr -o jsonpath='{..standby.name}'", "dns-")
	time.Sleep(2 * time.Second)
}

// gatherOn moves both addresses to the node.
func (r *failoverRace) gatherOn(n *lab.Node) {
	elsewhere := slices.DeleteFunc(r.holders(), func(pod string) bool { return r.podNode(pod) == n })
	if len(elsewhere) > 0 {
		r.mustShell("kubectl delete pods " + strings.Join(elsewhere, " "))
		r.settle()
	}
}

func (r *failoverRace) prepareDeletion() func() {
	holders := r.holders()
	return func() { r.mustShell("kubectl delete pods " + strings.Join(holders, " ")) }
}

func (r *failoverRace) prepareUpdate() func() {
	return func() {
		r.mustShell("kubectl rollout restart deployment dns vrrp && kubectl rollout status deployment dns vrrp")
		r.settle()
	}
}

func (r *failoverRace) prepareDrain() func() {
	n := r.podNode(r.holders()[0])
	r.gatherOn(n)
	return func() {
		r.mustShell("kubectl drain --ignore-daemonsets --delete-emptydir-data " + n.Name() + " && kubectl uncordon " + n.Name())
	}
}

func (r *failoverRace) preparePowerCut() func() {
	r.mustShell("true" + rolledOut)
	var n *lab.Node
	r.eventually("the operator's leader", func() string {
		lease, err := r.Client.CoordinationV1().Leases(metav1.NamespaceSystem).Get(r.ctx, runner.Lease, metav1.GetOptions{})
		require.NoError(r, err)
		name, _, _ := strings.Cut(*lease.Spec.HolderIdentity, "_")
		leader, err := r.Client.CoreV1().Pods(metav1.NamespaceSystem).Get(r.ctx, name, metav1.GetOptions{})
		if err != nil || time.Since(lease.Spec.RenewTime.Time) > 3*time.Second {
			return fmt.Sprintf("the lease is %+v", lease.Spec)
		}
		n = r.Node(leader.Spec.NodeName)
		return ""
	})
	r.gatherOn(n)
	return func() {
		require.NoError(r, n.PowerOff())
		r.holders()
		// The node's pods are deleted, so that its return adds nothing to the loss.
		r.mustShell("kubectl delete pods --wait=false -l role=server --field-selector spec.nodeName=" + n.Name())
		require.NoError(r, n.PowerOn(r.ctx))
		r.onNode(n, "ip link set "+lab.Uplink+" up")
	}
}

// TestIdleStandbys reports the CPU time of two idle agents. The first has 100 holders, and the second their standbys.
func TestIdleStandbys(t *testing.T) {
	const namespaces, perNamespace = 10, 10
	e := chartOnNamespaces(t, 2)
	e.routeUntaggedLAN()
	e.mustShell("kubectl ndev create lan -A --macvlan " + lab.Uplink + " --subnet 10.53.0.0/24 --gateway 10.53.0.1" +
		" --range 10.53.0.10-10.53.0.49 --static-range 10.53.0.100-10.53.0.199")
	var services string
	for i := range namespaces {
		team := *e
		team.ns = fmt.Sprint("team", i)
		e.mustShell("kubectl create namespace " + team.ns)
		e.waitForOutput("kubectl get -n "+team.ns+" resourceclaimtemplates,serviceaccounts", "/lan", "/default")
		for _, n := range slices.Backward(e.nodes) { // The newest pod gets the address.
			team.customPod(n.Name(), n.Name(), "lan", func(pod *corev1.Pod) {
				pod.Labels = map[string]string{"app": "dns"}
				pod.Spec.Containers[0].SecurityContext = nil
			})
			team.waitRunning(n.Name())
			time.Sleep(time.Second) // Creation times have whole seconds.
		}
		for j := range perNamespace {
			service := serviceWithAddress("dns", "lan", fmt.Sprint("10.53.0.", 100+i*perNamespace+j))
			services += "---\n" + strings.Replace(service, "name: dns", fmt.Sprint("name: dns", j, "\n  namespace: ", team.ns), 1)
		}
	}
	before := e.idleCPU()
	e.mustShell(applying(services))
	e.waitForOutput("kubectl get ndaddr -o jsonpath='{..standby.node}' | tr ' ' '\\n' | grep -c node2", "100")
	t.Logf("CPU time in ms/s: %.2f without Services, and %.2f with them", before, e.idleCPU())
	require.Equal(e, "100\n", e.mustShell("kubectl get events -A --field-selector reason=AddressMoved -o name | wc -l"))
}

// idleCPU returns each agent's CPU time in milliseconds for each second.
func (e *T) idleCPU() (rates []float64) {
	const warmUp, length = 40 * time.Second, 60 * time.Second
	used := func(n *lab.Node) float64 {
		pid := pidOf(containerOf(e.agentPods()[n.Name()]))
		return float64(e.cpuTimeOf(n, pid).Milliseconds())
	}
	time.Sleep(warmUp)
	for _, n := range e.nodes {
		rates = append(rates, -used(n)/length.Seconds())
	}
	time.Sleep(length)
	for i, n := range e.nodes {
		rates[i] += used(n) / length.Seconds()
	}
	return rates
}
