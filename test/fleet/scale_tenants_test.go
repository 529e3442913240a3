// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const (
	// samplePause is the time between two pods or NADs of the neighbor.
	samplePause = 400 * time.Millisecond
	// idleTimeOfRow and busyTimeOfRow are how long the neighbor is timed alone, and beside the tenant.
	idleTimeOfRow, busyTimeOfRow = 2 * time.Second, 4 * time.Second
	// scanPeriod is the period of the agent's scan of pods.
	scanPeriod = 10 * time.Second
)

// tenant is a namespace that burdens a new agent. Its neighbor is the namespace default.
type tenant struct {
	*realDriver
	// name is that of the namespace, of its network and of the node.
	name   string
	number int
	size   int
	node   *realNode
	pid    int
	// sandboxes counts those of the node.
	sandboxes int
}

var tenantRows = []struct {
	name string
	run  func(*tenant) cost
}{
	{"agent/waiting pods", func(t *tenant) cost { return t.besideRetries("{}", "no address is left") }},
	{"agent/refused pods", func(t *tenant) cost { return t.besideRetries("{matchLabels: {a: b}}", "namespace") }},
	{"agent/large policy", (*tenant).besidePolicy},
	{"agent/a pod's rules", func(t *tenant) cost {
		return t.besideCrowdedPod(numbered(2000*t.size, "rule add priority 100 to 11.0.%d.%d lookup 7"))
	}},
	{"agent/a pod's routes, addresses and links", func(t *tenant) cost {
		return t.besideCrowdedPod(slices.Concat(numbered(6000*t.size, "route add 11.0.%d.%d dev eth0"),
			numbered(500*t.size, "address add 12.0.%d.%d/32 dev lo"),
			numbered(50*t.size, "link add a%[1]d-%[2]d type veth peer name b%[1]d-%[2]d")))
	}},
}

const nadRow = "operator/large NADs"

func runTenants(b *testing.B, results *table, size int) {
	driver := sync.OnceValue(func() *realDriver { return startScaleCluster(b) })
	number := 0
	for _, r := range releases() {
		for _, row := range tenantRows {
			if !isSelected(row.name) {
				continue
			}
			number++
			t := &tenant{realDriver: driver(), name: fmt.Sprint("tenant-", number), number: number, size: size}
			t.addNamespace(t.name)
			t.node = t.addRealNode(t.name)
			t.pid = t.startAgent(t.node, r.program("cilium-agent")).pid
			results.add(row.name, r, size, row.run(t))
			require.NoError(b, unix.Kill(t.pid, unix.SIGKILL))
		}
	}
	if isSelected(nadRow) {
		driver().mustCreate("/apis/resource.k8s.io/v1/deviceclasses", `{metadata: {name: macvlan-eth1.networkdriver.cilium.io,
			annotations: {%q: "*", %q: macvlan-eth1, %q: macvlan eth1 bridge}}, spec: {}}`,
			multus.ClassNamespacesAnnotation, multus.ClassPoolsAnnotation, multus.ClassDeviceAnnotation)
		for i, r := range releases() {
			results.add(nadRow, r, size, driver().besideNADs(r, i, size))
		}
	}
}

// median returns the median of the times that sample returns during a period.
func median(period time.Duration, sample func() time.Duration) time.Duration {
	var times []time.Duration
	for began := time.Now(); time.Since(began) < period; time.Sleep(samplePause) {
		times = append(times, sample())
	}
	slices.Sort(times)
	return times[len(times)/2]
}

func timed(tb testing.TB, work func() error) time.Duration {
	began := time.Now()
	require.NoError(tb, work())
	return time.Since(began)
}

func (t *tenant) addOwnNetwork(selector, lastAddress string) {
	t.addNetwork(t.name, fmt.Sprintf(`namespaceSelector: %s, policy: {},
		subnets: [{cidr: 10.%[2]d.0.0/24, ranges: [{from: 10.%[2]d.0.1, to: 10.%[2]d.0.%s}]}]`, selector, t.number, lastAddress))
}

// addPod schedules a pod with a sandbox.
func (t *tenant) addPod(namespace, network string, interfaces int) *sandbox {
	s := t.newSandbox(t.node)
	t.addPrimary(s, t.sandboxes)
	t.sandboxes++
	t.place(s, namespace, network, interfaces)
	return s
}

// startNeighbor returns the start time of a pod.
func (t *tenant) startNeighbor() time.Duration {
	s := t.addPod(metav1.NamespaceDefault, network, 1)
	return timed(t.tb, func() error { return t.start(s) })
}

// beside times the neighbor's pods before and after the tenant has begun. The result's wall time is the latter.
func (t *tenant) beside(period time.Duration, begin func()) cost {
	t.awaitQuiet(t.pid)
	idle := median(idleTimeOfRow, t.startNeighbor)
	busy := time.Duration(0)
	used := t.measure(t.pid, agentUser, func() {
		begin()
		busy = median(period, t.startNeighbor)
	})
	used.wall = busy
	used.beside = busy.Seconds() / idle.Seconds()
	return used
}

// besideRetries has pods that cannot join a network of one address. Each is tried again two seconds after a failure.
func (t *tenant) besideRetries(selector, refusal string) cost {
	t.addOwnNetwork(selector, "1")
	var pods []*pod
	for range 9*t.size + 1 {
		s := &sandbox{node: t.node}
		t.place(s, t.name, t.name, 1)
		pods = append(pods, &t.pods[s].pod)
	}
	kubelet := t.agents[t.node].kubelet
	if err := kubelet.prepare(t.tb.Context(), pods[0]); selector == "{}" {
		require.NoError(t.tb, err)
	} else {
		require.ErrorContains(t.tb, err, refusal)
	}
	ctx, cancel := context.WithCancel(t.tb.Context())
	var retries sync.WaitGroup
	defer retries.Wait()
	defer cancel()
	return t.beside(busyTimeOfRow, func() {
		for _, p := range pods[1:] {
			retries.Go(func() {
				for ok := true; ok; ok = concurrency.Sleep(ctx, 2*time.Second) {
					if err := kubelet.prepare(ctx, p); ctx.Err() == nil && !strings.Contains(fmt.Sprint(err), refusal) {
						t.tb.Errorf("Prepare has returned %v instead of %q", err, refusal)
					}
				}
			})
		}
	})
}

func (t *tenant) besidePolicy() cost {
	t.addOwnNetwork("{}", "250")
	var pods []*sandbox
	for range 100 {
		pods = append(pods, t.addPod(t.name, t.name, 1))
	}
	each(t.tb, pods, 8, t.start)
	before := time.Duration(0)
	used := t.beside(busyTimeOfRow, func() {
		before = runTime(t.tb, t.pid)
		t.addPolicy(t.name, "large", t.name, strings.Join(numbered(990*t.size, "{ipBlock: {cidr: 11.%d.%d.0/25}}"), ","))
	})
	require.Eventually(t.tb, func() bool {
		claims, err := t.admin.RESTClient().Get().AbsPath("/apis/resource.k8s.io/v1/namespaces", t.name, "resourceclaims").
			DoRaw(t.tb.Context())
		return err == nil && strings.Count(string(claims), "ingress is isolated") == len(pods)
	}, time.Minute, 5*tick)
	used.cpu = runTime(t.tb, t.pid) - before
	used.peakMiB = t.peakMiB(t.pid)
	return used
}

// besideCrowdedPod has a pod with 32 interfaces that runs the commands of ip(8). The cost covers one scan and the pod's
// stop. The runtime starts no pod during a hook, so the result is the time of the stop hook and then a neighbor's start,
// compared with the same after an empty pod.
func (t *tenant) besideCrowdedPod(commands []string) cost {
	t.addOwnNetwork("{}", "250")
	empty, crowded := t.addPod(t.name, t.name, 32), t.addPod(t.name, t.name, 32)
	each(t.tb, []*sandbox{empty, crowded}, 1, t.start)
	t.startNeighbor() // The first pod of a network takes longer.
	t.awaitQuiet(t.pid)
	stop := func(s *sandbox) time.Duration {
		neighbor := t.addPod(metav1.NamespaceDefault, network, 1)
		wait := timed(t.tb, func() error { return errors.Join(t.stop(s), t.start(neighbor)) })
		require.NoError(t.tb, t.agents[t.node].kubelet.unprepare(t.tb.Context(), &t.pods[s].pod))
		return wait
	}
	idle := stop(empty)
	busy := time.Duration(0)
	testenv.IP(t.tb, crowded.path, commands...)
	used := t.measure(t.pid, agentUser, func() {
		time.Sleep(scanPeriod)
		busy = stop(crowded)
	})
	used.wall = busy
	used.beside = busy.Seconds() / idle.Seconds()
	return used
}

// besideNADs times NADs until they have templates, each right after ten NADs of another namespace with many unknown keys.
func (c *cluster) besideNADs(r release, number, size int) cost {
	c.replaceOperator(r, "--network-driver-webhook-port=9443", "--network-driver-nad-namespaces=kubernetes.io/metadata.name")
	tenant := "nads-" + r.name
	created := 0
	c.addNamespace(tenant)
	pathOf := func(namespace string) string {
		return "/apis/k8s.cni.cncf.io/v1/namespaces/" + namespace + "/network-attachment-definitions"
	}
	create := func(namespace, keys string) string {
		created++
		name := fmt.Sprint(r.name, created)
		c.mustCreate(pathOf(namespace), `{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition,
			metadata: {name: %s}, spec: {config: '{"type": "macvlan", "master": "eth1"%s,
			"ipam": {"type": "whereabouts", "range": "10.%d.%d.0/24"}}'}}`, name, keys, 200+number, created)
		return name
	}
	neighbor := func() time.Duration {
		began := time.Now()
		name := create(metav1.NamespaceDefault, "")
		require.Eventually(c.tb, func() bool {
			_, err := c.admin.ResourceV1().ResourceClaimTemplates(metav1.NamespaceDefault).Get(c.tb.Context(), name, metav1.GetOptions{})
			return err == nil
		}, 2*time.Minute, 5*time.Millisecond)
		return time.Since(began)
	}
	neighbor() // This waits for the operator's start.
	idle := median(idleTimeOfRow, neighbor)
	busy := time.Duration(0)
	used := c.measure(c.operatorPID, operatorUser, func() {
		busy = median(idleTimeOfRow, func() time.Duration {
			for range 10 {
				create(tenant, strings.Join(numbered(600*size, `,"%xk%x":1`), ""))
			}
			return neighbor()
		})
		c.awaitQuiet(c.operatorPID)
	})
	c.deleteAll(pathOf(tenant))
	used.wall = busy
	used.beside = busy.Seconds() / idle.Seconds()
	return used
}
