// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
)

// otherNode has the addresses that are in use from the start.
const otherNode = "other"

// BenchmarkAddresses starts and stops pods on a network that stays 90% full. Agents with and without the background
// search for free addresses take turns, so that a change in the machine's speed affects both alike. It also measures
// one list of addresses, which is what an agent's start and each claim with address reuse add.
func BenchmarkAddresses(b *testing.B) {
	// The claims are enough to span garbage collections of the API server. Each agent stays within its rate limits.
	const nodes, rounds = 10, 20
	// The API server asks etcd at most every 100 ms whether its cache is current, as Prepare's list of networks
	// requires. Without a pause, each pod would wait for the rest of that period, and all would take equally long.
	const betweenPods = 110 * time.Millisecond
	for _, size := range []int{10_000, 100_000} {
		b.Run(fmt.Sprintf("addresses=%d", size), func(b *testing.B) {
			c := startCluster(b)
			random := rand.New(rand.NewPCG(1, 2))
			require.NoError(b, c.create("/api/v1/nodes", `{metadata: {name: `+otherNode+`}}`))
			used := c.fill(random.Perm(size)[:size*9/10])
			c.install(fmt.Sprintf(`subnets: [{cidr: 10.0.0.0/14, ranges: [{from: %s, to: %s}]}]`, nth(0), nth(size-1)))
			c.awaitUsed(len(used))
			groups := []*agentGroup{
				c.startGroup("search", nodes, rounds, withSearch),
				c.startGroup("no-search", nodes, rounds, withoutSearch),
			}

			millis := c.serverMillis(func() {
				for round := range rounds {
					pods := slices.Concat(groups[0].rounds[round], groups[1].rounds[round])
					random.Shuffle(len(pods), func(i, j int) { pods[i], pods[j] = pods[j], pods[i] })
					each(b, pods, 1, func(p *pod) error {
						time.Sleep(betweenPods)
						return p.start()
					})
					require.NoError(b, checkUnique(pods, used))
					each(b, pods, 1, (*pod).stop)
				}
				c.awaitUsed(len(used))
			})
			for _, g := range groups {
				g.report(b)
			}
			b.ReportMetric(millis/float64(len(groups)*nodes*rounds), "server-ms/claim")
			b.ReportMetric(c.operatorMiB(), "operator-MiB")
			b.ReportMetric(c.serverMillis(func() {
				for _, a := range groups[0].agents {
					left, err := a.parts.Load().API.Addresses.OfNode(b.Context(), a.name)
					require.NoError(b, err)
					require.Empty(b, left)
				}
			})/nodes, "server-ms/list")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// change changes what an agent's executor calls.
type change func(*executor.Dependencies, *ipam.BackgroundAllocator)

// withSearch leaves the agent as it is.
func withSearch(*executor.Dependencies, *ipam.BackgroundAllocator) {}

// withoutSearch gives the agent an IPAM that does not search in the background. It also reads an address before it
// releases it, which Prepare does not wait for.
func withoutSearch(d *executor.Dependencies, allocator *ipam.BackgroundAllocator) {
	d.Addresses = allocator.Allocator
}

// agentGroup is a set of equal agents. Each round has one pod for each.
type agentGroup struct {
	name     string
	agents   []*agent
	requests *requests
	rounds   [][]*pod
}

func (c *cluster) startGroup(name string, nodes, rounds int, change change) *agentGroup {
	g := &agentGroup{name: name, requests: newRequests()}
	g.agents = c.newAgentsWith(name+"-", nodes, g.requests, change)
	c.start(g.agents, g.requests)
	require.Eventually(c.tb, func() bool { return g.requests.count("list "+v2alpha1.AddressResource) >= nodes },
		patience, tick)
	for round := range rounds {
		g.rounds = append(g.rounds, c.schedule(g.agents, 1, fmt.Sprint(name, round)))
	}
	g.requests.take()
	return g
}

func (g *agentGroup) report(b *testing.B) {
	var prepares []time.Duration
	var total time.Duration
	for _, p := range slices.Concat(g.rounds...) {
		prepares = append(prepares, p.prepare)
		total = total + p.prepare
	}
	byKind, sum := g.requests.take()
	b.Log(g.name, byKind)
	slices.Sort(prepares)
	claims := len(prepares)
	b.ReportMetric(1000*total.Seconds()/float64(claims), g.name+"-prepare-mean-ms")
	b.ReportMetric(1000*prepares[claims/2].Seconds(), g.name+"-prepare-p50-ms")
	b.ReportMetric(1000*prepares[claims*99/100].Seconds(), g.name+"-prepare-p99-ms")
	b.ReportMetric(float64(sum)/float64(claims), g.name+"-requests/claim")
}

// nth returns the range's address at a zero-based index.
func nth(n int) netip.Addr {
	return netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, uint32(10<<24+1+n))))
}

// fill stores the addresses at the indexes directly in etcd, which takes seconds instead of many minutes. Call it
// before the CRDs are installed, so that the API server reads them all at once.
func (c *cluster) fill(indexes []int) map[netip.Addr]bool {
	prefix := path.Join("/registry", v2alpha1.GroupName, v2alpha1.AddressResource)
	used := map[netip.Addr]bool{}
	values := map[string][]byte{}
	for _, i := range indexes {
		address := addressObject(nth(i))
		value, err := json.Marshal(address)
		require.NoError(c.tb, err)
		used[nth(i)] = true
		values[path.Join(prefix, address.Name)] = value
	}
	c.store(values)
	return used
}

// store writes values directly to etcd.
func (c *cluster) store(values map[string][]byte) {
	const maxOperations = 128 // etcd's limit for a transaction
	for keys := range slices.Chunk(slices.Collect(maps.Keys(values)), maxOperations) {
		var puts []any
		for _, key := range keys {
			puts = append(puts, map[string]map[string][]byte{"requestPut": {"key": []byte(key), "value": values[key]}})
		}
		body, err := json.Marshal(map[string]any{"success": puts})
		require.NoError(c.tb, err)
		response, err := http.Post(c.plane.EtcdURL()+"/v3/kv/txn", "application/json", bytes.NewReader(body))
		require.NoError(c.tb, err)
		answer, err := io.ReadAll(response.Body)
		require.NoError(c.tb, err)
		require.NoError(c.tb, response.Body.Close())
		require.Equal(c.tb, http.StatusOK, response.StatusCode, "%s", answer)
	}
}

func addressObject(addr netip.Addr) *v2alpha1.CiliumNetworkDriverAddress {
	owner := v2alpha1.AddressOwner{Name: "owner-" + addr.String(), UID: string(uuid.NewUUID())}
	return &v2alpha1.CiliumNetworkDriverAddress{
		TypeMeta: metav1.TypeMeta{APIVersion: v2alpha1.SchemeGroupVersion.String(), Kind: v2alpha1.AddressKind},
		ObjectMeta: metav1.ObjectMeta{
			Name: v2alpha1.AddressName(network, addr), UID: uuid.NewUUID(), Generation: 1, CreationTimestamp: metav1.Now(),
			Labels: map[string]string{v2alpha1.LabelNetwork: network, v2alpha1.LabelBlock: v2alpha1.AddressBlock(addr)},
		},
		Spec: v2alpha1.CiliumNetworkDriverAddressSpec{
			Network: network, Address: addr.String(), State: v2alpha1.AddressInUse, Pool: "pool", Node: otherNode,
			Namespace: metav1.NamespaceDefault, Claim: owner, Pod: owner, Request: "net", Device: deviceName(0),
		},
	}
}
