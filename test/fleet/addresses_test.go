// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package fleet

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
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
)

// otherNode has the addresses that are in use from the start.
const otherNode = "other"

// BenchmarkAddresses starts and stops pods on a network that stays 90% full. It also measures one list of addresses,
// which is what an agent's start and each claim with address reuse add.
func BenchmarkAddresses(b *testing.B) {
	// The claims are enough to span garbage collections of the API server. Each agent stays within its rate limits.
	const nodes, podsPerNode, rounds, lists = 25, 2, 20, 20
	for _, size := range []int{10_000, 100_000} {
		b.Run(fmt.Sprintf("addresses=%d", size), func(b *testing.B) {
			c, requests := startCluster(b), newRequests()
			require.NoError(b, c.create("/api/v1/nodes", `{metadata: {name: `+otherNode+`}}`))
			used := c.fill(rand.New(rand.NewPCG(1, 2)).Perm(size)[:size*9/10])
			c.install(fmt.Sprintf(`subnets: [{cidr: 10.0.0.0/14, ranges: [{from: %s, to: %s}]}]`, nth(0), nth(size-1)))
			c.awaitUsed(len(used))
			agents := c.newAgents(nodes, requests)
			c.start(agents, requests)
			require.Eventually(b, func() bool { return requests.count("list "+v2alpha1.AddressResource) >= nodes }, patience, tick)
			var batches [][]*pod
			for round := range rounds {
				batches = append(batches, c.schedule(agents, podsPerNode, fmt.Sprint("claim", round)))
			}

			requests.take()
			var prepares []time.Duration
			millis := c.serverMillis(func() {
				for _, pods := range batches {
					each(b, pods, 1, (*pod).start)
					require.NoError(b, checkUnique(pods, used))
					for _, p := range pods {
						prepares = append(prepares, p.prepare)
					}
					each(b, pods, 1, (*pod).stop)
				}
				c.awaitUsed(len(used))
			})
			byKind, sum := requests.take()
			b.Log(byKind)
			slices.Sort(prepares)
			claims := len(prepares)
			b.ReportMetric(1000*prepares[claims/2].Seconds(), "prepare-p50-ms")
			b.ReportMetric(1000*prepares[claims*99/100].Seconds(), "prepare-p99-ms")
			b.ReportMetric(millis/float64(claims), "server-ms/claim")
			b.ReportMetric(float64(sum)/float64(claims), "requests/claim")
			b.ReportMetric(c.operatorMiB(), "operator-MiB")
			b.ReportMetric(c.serverMillis(func() {
				for _, a := range agents[:lists] {
					left, err := a.networks.OfNode(b.Context(), a.name)
					require.NoError(b, err)
					require.Empty(b, left)
				}
			})/lists, "server-ms/list")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// nth returns the range's address at a zero-based index.
func nth(n int) netip.Addr {
	return netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, uint32(10<<24+1+n))))
}

// fill stores the addresses at the indexes directly in etcd, which takes seconds instead of many minutes. Call it
// before the CRDs are installed, so that the API server reads them all at once.
func (c *cluster) fill(indexes []int) map[netip.Addr]bool {
	const maxOperations = 128 // etcd's limit for a transaction
	prefix := path.Join("/registry", v2alpha1.GroupName, v2alpha1.AddressResource)
	used := map[netip.Addr]bool{}
	for chunk := range slices.Chunk(indexes, maxOperations) {
		var puts []any
		for _, i := range chunk {
			used[nth(i)] = true
			address := addressObject(nth(i))
			value, err := json.Marshal(address)
			require.NoError(c.tb, err)
			puts = append(puts, map[string]map[string][]byte{
				"requestPut": {"key": []byte(path.Join(prefix, address.Name)), "value": value},
			})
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
	return used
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
