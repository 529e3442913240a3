// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
)

// rails is how many rails each node has. measuredNodes is how many nodes prepare a claim.
const rails, measuredNodes = 8, 60

// BenchmarkRails prepares claims for eight rails in a cluster of 100 nodes and in one of 1,000, in turns. Each node has
// a /31 on each rail, and all other nodes' addresses are in use. The operators are stopped before the first claim.
func BenchmarkRails(b *testing.B) {
	fabrics := []*fabric{startFabric(b, 100), startFabric(b, 1000)}
	for i := range measuredNodes {
		for _, f := range fabrics {
			p := f.pods[i]
			began := time.Now()
			_, err := p.agent.parts.Load().Manager.Prepare(b.Context(), p.claim)
			f.prepares = append(f.prepares, time.Since(began))
			require.NoError(b, err)
			for rail := range rails {
				require.Regexp(b, fmt.Sprintf(`^\[10\.%d\.[0-9.]+/31]$`, rail),
					p.agent.row(deviceName(rail)).Config.Joined.Addresses)
			}
		}
	}
	var medians []float64
	var requests []map[string]int
	for _, f := range fabrics {
		slices.Sort(f.prepares)
		byKind, sum := f.requests.take()
		median := 1000 * f.prepares[measuredNodes/2].Seconds()
		medians = append(medians, median)
		requests = append(requests, byKind)
		b.ReportMetric(median, fmt.Sprint("prepare-p50-ms@", f.nodes))
		b.ReportMetric(float64(sum)/measuredNodes, fmt.Sprint("requests/claim@", f.nodes))
	}
	b.Log(requests[0])
	require.Equal(b, requests[0], requests[1])
	b.ReportMetric(medians[1]/medians[0], "p50-ratio")
	b.ReportMetric(0, "ns/op")
}

// fabric is a cluster whose network has rails.
type fabric struct {
	*cluster
	nodes    int
	requests *requests
	pods     []*pod
	prepares []time.Duration
}

func forRails(format string) (list string) {
	for rail := range rails {
		list += "," + fmt.Sprintf(format, rail)
	}
	return "[" + list[1:] + "]"
}

func startFabric(b *testing.B, nodes int) *fabric {
	f := &fabric{cluster: startCluster(b), nodes: nodes, requests: newRequests()}
	f.install("rails: " + forRails("{pool: rail%d}") +
		", subnets: " + forRails("{cidr: 10.%d.0.0/16, pool: rail%[1]d, perNode: {prefixLength: 31, gatewayOffset: 0}}"))
	names := make([]string, nodes)
	began := time.Now()
	for i := range names {
		names[i] = fmt.Sprint("node-", i)
	}
	each(b, names, 8, f.addRailNode)
	f.awaitNetwork(func(n *v2alpha1.CiliumNetworkDriverNetwork) bool { return n.Status.FreeAddresses == int64(nodes*rails) })
	b.Logf("%d nodes have joined and have their prefixes after %s", nodes, time.Since(began).Round(time.Second))
	b.ReportMetric(f.operatorMiB(), fmt.Sprint("operator-MiB@", nodes))
	require.NoError(b, syscall.Kill(f.operatorPID, syscall.SIGKILL))
	f.occupy(names[measuredNodes:])
	var agents []*agent
	for _, name := range names[:measuredNodes] {
		a := f.newAgent(name, f.requests, withSearch)
		agents = append(agents, a)
		f.pods = append(f.pods, railPod(a))
	}
	f.launch(agents)
	require.Eventually(b, func() bool { return f.requests.count("create resourceslices") >= (1+rails)*len(agents) },
		patience, tick, "each agent creates one slice in a dry run and one for each rail")
	f.awaitStatus(agents, rails, 0)
	each(b, f.pods, 8, f.createPodOf)
	f.createClaims(f.pods)
	f.requests.take()
	return f
}

// addRailNode creates a Node, and the NodeConfig in which its agent would report the pools.
func (f *fabric) addRailNode(name string) error {
	const configs = customAPI + "/v2alpha1/" + v2alpha1.NodeConfigResource
	status := `{"status": {"pools": ` + forRails(`{"name": "rail%d", "devices": 1}`) + `}}`
	return errors.Join(
		f.create("/api/v1/nodes", `{metadata: {name: `+name+`}}`),
		f.create(configs, fmt.Sprintf(`{apiVersion: cilium.io/v2alpha1, kind: %s, metadata: {name: %s}, spec: {pools: %s}}`,
			v2alpha1.NodeConfigKind, name, forRails(`{name: rail%d, filter: {ifNames: [vf%[1]d]}}`))),
		f.admin.RESTClient().Patch(types.MergePatchType).AbsPath(configs, name, "status").Body([]byte(status)).
			Do(f.tb.Context()).Error(),
	)
}

// occupy allocates the address in each prefix of the nodes. That fails if two nodes have the same prefix.
func (f *fabric) occupy(nodes []string) {
	admin, err := ipam.NewClient(f.adminConfig, newClientset(f.tb, f.adminConfig, 1e6, 1e6).CoreV1())
	require.NoError(f.tb, err)
	each(f.tb, nodes, 8, func(node string) error {
		set, err := admin.GetPrefixSet(f.tb.Context(), network+"."+node)
		for _, prefix := range set.Spec.Prefixes {
			address := addressObject(prefix.Prefix().Addr().Next())
			address.Spec.Node = node
			err = errors.Join(err, admin.Create(f.tb.Context(), address))
		}
		return err
	})
}

// railPod returns a pod whose claim has one request, with a device of each rail.
func railPod(a *agent) *pod {
	options := []claimtest.ClaimOption{claimtest.FromClaim(`{"network":"` + network + `"}`)}
	for rail := range rails {
		options = append(options, claimtest.With("net", deviceName(rail)))
	}
	claim := claimtest.NewClaim(a.name, options...)
	claim.UID = ""
	for i := range claim.Status.Allocation.Devices.Results {
		result := &claim.Status.Allocation.Devices.Results[i]
		result.Pool = pools.Name(a.name, fmt.Sprint("rail", i))
	}
	return &pod{agent: a, claim: claim}
}
