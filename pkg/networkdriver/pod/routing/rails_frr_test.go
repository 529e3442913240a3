// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
)

// railsAPI serves the network of examples/rails.yaml, and the n-th prefix of each subnet.
type railsAPI struct {
	ipam.Reader
	ipam.PrefixSets
	network v2alpha1.CiliumNetworkDriverNetwork
	n       int
}

func (a railsAPI) ListNetworks(context.Context) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	return []v2alpha1.CiliumNetworkDriverNetwork{a.network}, nil
}

func (a railsAPI) ListNetwork(ctx context.Context, name string) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	all, err := a.ListNetworks(ctx)
	isOther := func(network v2alpha1.CiliumNetworkDriverNetwork) bool { return network.Name != name }
	return slices.DeleteFunc(slices.Clone(all), isOther), err
}

func (a railsAPI) GetPrefixSet(context.Context, string) (*v2alpha1.CiliumNetworkDriverPrefixSet, error) {
	set := &v2alpha1.CiliumNetworkDriverPrefixSet{}
	for _, s := range a.network.Spec.Subnets {
		first, _ := ipspec.AddressAt(s.Prefix(), int64(2*a.n))
		cidr := netip.PrefixFrom(first, int(s.PerNode.PrefixLength)).String()
		set.Spec.Prefixes = append(set.Spec.Prefixes, v2alpha1.NodePrefix{CIDR: cidr})
		set.Status.Assigned = append(set.Status.Assigned, cidr)
	}
	return set, nil
}

func exampleRail(t *testing.T, node, rail int) types.DeviceConfig {
	example, err := os.ReadFile("../../../../examples/rails.yaml")
	require.NoError(t, err)
	api := railsAPI{n: node}
	require.NoError(t, yaml.UnmarshalStrict([]byte(strings.Split(string(example), "---\n")[1]), &api.network))
	resolver := ipam.NewResolver(api, func() labels.Set { return nil }, nil)
	resolver.Prefixes = &ipam.Prefixes{Sets: api}
	found, err := resolver.Resolve(t.Context(), []ipam.Query{{Network: "rails", Pool: fmt.Sprint("rail", rail)}})
	require.NoError(t, err)
	joined, err := ipam.Preview(found[0], nil)
	require.NoError(t, err)
	return types.DeviceConfig{Network: "rails", Joined: joined}
}

// Two pods reach each other through FRR routers on two rails. The rails are not connected to each other, so an answer
// proves that both packets took the right rail.
func TestRailsThroughFRR(t *testing.T) {
	testenv.Debian(t)
	nodes := [2]*fixture{setup(t), setup(t)}
	var addresses [2][]netip.Addr
	for rail := range 2 {
		var ends [2]lab.RailLink
		for i, f := range nodes {
			dev := f.host.AddLink(fmt.Sprint("v", rail))
			config := exampleRail(t, i, rail)
			_, err := f.Attach(f.ctx, f.pod.Path, dev, config)
			require.NoError(t, err)
			ends[i] = lab.RailLink{NetNS: f.host.Path, Name: dev.Peer}
			for _, a := range config.Joined.Addresses {
				ends[i].Gateways = append(ends[i].Gateways, a.Masked())
				addresses[i] = append(addresses[i], a.Addr())
			}
		}
		routers := &lab.Rail{}
		require.NoError(t, routers.Start(ends))
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(routers.Log())
			}
			assert.NoError(t, routers.Stop())
		})
	}
	require.Len(t, addresses[1], 4)
	for i, to := range addresses[1] {
		for _, from := range []netip.Addr{{}, addresses[0][i]} {
			require.EventuallyWithT(t, func(t *assert.CollectT) {
				assert.ErrorIs(t, dialClosedPort(nodes[0].pod, from, to), unix.ECONNREFUSED, "the other pod answers")
			}, 2*time.Minute, 100*time.Millisecond, "from %s to %s", from, to)
		}
	}
}

func dialClosedPort(ns *podtest.NS, from, to netip.Addr) (err error) {
	dialer := net.Dialer{Timeout: time.Second, LocalAddr: &net.TCPAddr{IP: from.AsSlice()}}
	ns.Run(func() error {
		_, err = dialer.Dial("tcp", netip.AddrPortFrom(to, 9).String())
		return nil
	})
	return err
}
