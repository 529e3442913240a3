// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ndev

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency/pause"
)

func TestDeleteRefusesContradictingFlags(t *testing.T) {
	_, err := runNdev(t.Context(), os.DevNull, "delete lan --dry-run --dry-run=none")
	require.ErrorContains(t, err, "give it only once")
}

func (s *site) testUsersPool(t *testing.T) {
	s.apply(t, clusterConfigOf("name: own", "", `{deviceManagerConfigs: {sriov: {enabled: true},
    macvlan: {enabled: true, parents: [{ifName: eth0}, {ifName: eth1}]}},
  pools: [{name: parents, filter: {deviceManagers: [macvlan], parentIfNames: [eth0, eth1]}},
    {name: dpdk, filter: {deviceManagers: [sr-iov], pfNames: ["ens1f0#0"]}},
    {name: rest, filter: {deviceManagers: [sr-iov], pfNames: ["ens1f0#1-3"]}}]}`), `
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: parents}
spec:
  driver: networkdriver.cilium.io
  nodeName: node1
  pool: {name: node1/parents, generation: 1, resourceSliceCount: 1}
  devices: [{name: a, attributes: {pool: {string: parents}, kernelIfName: {string: eth0}, mtu: {int: 1500},
    deviceManager: {string: macvlan}}}]`)
	s.refuses(t, createStorage, "in these pools: dpdk, rest; choose one with --pool")
	s.must(t, createStorage+" --pool rest")
	require.True(t, s.selects(t, "storage", "pool", "rest"))
	require.False(t, s.selects(t, "storage", "pool", "dpdk"))
	require.Contains(t, s.must(t, "delete storage"), "the vfCount of ens1f0", "the user's pools have its VFs now")

	before := s.snapshot(t)
	s.must(t, createLAN+" --wait=false")
	require.Equal(t, before["ClusterConfig/own"], s.snapshot(t)["ClusterConfig/own"])
	require.True(t, s.selects(t, "lan", "pool", "parents", "deviceManager", "macvlan", "kernelIfName", "eth0"))
	require.False(t, s.selects(t, "lan", "pool", "parents", "deviceManager", "macvlan", "kernelIfName", "eth1"))
	s.must(t, "delete lan")
	require.Equal(t, before, s.snapshot(t))

	require.NoError(t, s.Delete(t.Context(), &v2alpha1.CiliumNetworkDriverClusterConfig{ObjectMeta: metav1.ObjectMeta{Name: "own"}}))
	s.apply(t, clusterConfigOf("name: one", `rack: "1"`,
		`{pools: [{name: parents, filter: {deviceManagers: [macvlan], parentIfNames: [eth0]}}]}`))
	out := s.refuses(t, createLAN+" -l rack=1 --mtu 9000", "undone")
	require.Contains(t, out, "node1: failed: eth0 has the MTU 1500")
}

// testUsersAdditions deletes a network after a user has built on its objects.
func (s *site) testUsersAdditions(t *testing.T) {
	s.must(t, createLAN+" --wait=false")
	s.must(t, "create b --ipvlan eth1 --wait=false")
	var template resourceapi.ResourceClaimTemplate
	require.NoError(t, s.Get(t.Context(), client.ObjectKey{Namespace: "default", Name: "lan"}, &template))
	template.Namespace, template.ResourceVersion = "red", ""
	require.NoError(t, s.Create(t.Context(), &template))
	s.apply(t, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: own},
  spec: {namespaceSelector: {}, pools: [macvlan-eth0]}}`)
	require.NoError(t, s.Delete(t.Context(), &v2alpha1.CiliumNetworkDriverNetwork{ObjectMeta: metav1.ObjectMeta{Name: "b"}}))

	require.Contains(t, s.must(t, "delete lan"), "because the network own uses it")
	require.Contains(t, s.must(t, "delete b"), "It still has the device manager ipvlan, the entry for eth1,")
	left := s.snapshot(t)
	require.Equal(t, []string{"ClusterConfig/all-nodes", "Network/own", "ResourceClaimTemplate/red/lan"},
		slices.Sorted(maps.Keys(left)))
	require.Contains(t, left["ClusterConfig/all-nodes"], "ifName: eth0")
	require.NotRegexp(t, "ipvlan-eth1|ndev", left["ClusterConfig/all-nodes"])
	s.refuses(t, "delete own", "has not created the network own")
	s.refuses(t, "create own --macvlan eth0", "Network own exists, and this command has not created it")
}

func (s *site) testInUse(t *testing.T) {
	s.must(t, createLAN+" -A --wait=false")
	require.Contains(t, s.must(t, createLAN+" -A -n red --wait=false"), "Created ResourceClaimTemplate red/lan")
	for _, devices := range []string{
		`{requests: [{name: a, exactly: {deviceClassName: lan.networkdriver.cilium.io}}]}`,
		`{requests: [{name: a, exactly: {deviceClassName: own}}],
  config: [{opaque: {driver: networkdriver.cilium.io, parameters: {network: lan}}}]}`,
	} {
		s.apply(t, `{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {namespace: red, name: a,
  ownerReferences: [{apiVersion: v1, kind: Pod, name: app, uid: a, controller: true}]}, spec: {devices: `+devices+`}}`)
		s.refuses(t, "delete lan", "first delete pod red/app")
		require.NoError(t, s.Delete(t.Context(), &resourceapi.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "red", Name: "a"}}))
	}
	s.must(t, "delete lan")
	require.Empty(t, s.snapshot(t))
}

// testRefusedPod checks that a namespace that may not join blocks the deletion only with a device that is on the
// network.
func (s *site) testRefusedPod(t *testing.T) {
	for network, blocks := range map[string]bool{"": false, "own": false, "lan": true} {
		t.Run(network, func(t *testing.T) {
			s.must(t, createLAN+" --wait=false")
			prepared := `[{driver: d, pool: p, device: a, data: {config: {network: ` + network + `}}}]`
			if network == "" {
				prepared = "[]"
			}
			s.add(t, `{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {namespace: red, name: a,
  ownerReferences: [{apiVersion: v1, kind: Pod, name: app, uid: a, controller: true}]},
  spec: {devices: {requests: [{name: a, exactly: {deviceClassName: lan.networkdriver.cilium.io}}]}}, status: {devices: `+
				prepared+`, allocation: {devices: {results: [{request: a, driver: d, pool: p, device: a}]}}}}`)
			if blocks {
				s.refuses(t, "delete lan", "first delete pod red/app")
			} else {
				s.must(t, "delete lan")
			}
		})
	}
	s.must(t, "delete lan --ignore-not-found")
}

// afterEachLine lets a test act between the steps of a command.
type afterEachLine func(line string)

func (f afterEachLine) Write(line []byte) (int, error) {
	f(string(line))
	return len(line), nil
}

// testInterruptedDelete stops the command after each of its steps. The operator would replace the class and the
// template of this network.
func (s *site) testInterruptedDelete(t *testing.T) {
	s.must(t, createLAN+" --wait=false")
	s.apply(t, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: lan},
  spec: {deviceClass: {}}}`)
	var deleted []string
	for left := 4; left > 0; left-- {
		ctx, interrupt := context.WithCancel(t.Context())
		cmd := Command(genericiooptions.IOStreams{ErrOut: io.Discard, Out: afterEachLine(func(line string) {
			deleted = append(deleted, line)
			interrupt()
		})})
		cmd.SetArgs([]string{"delete", "lan", "--kubeconfig", s.kubeconfig})
		require.Equal(t, left == 1, cmd.ExecuteContext(ctx) == nil)
		interrupt()
		require.Len(t, s.snapshot(t), left-1, deleted)
	}
	require.Equal(t, "Deleted Network lan.\n", deleted[1], "the network goes before its class and its template")
}

func (s *site) testFinalizer(t *testing.T) {
	s.must(t, createLAN+" --wait=false")
	const network = `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: lan%s}}`
	s.apply(t, fmt.Sprintf(network, ", finalizers: [example.com/backup]"))
	var removal sync.WaitGroup
	t.Cleanup(removal.Wait)
	removal.Go(func() {
		for n := (&v2alpha1.CiliumNetworkDriverNetwork{}); pause.For(t.Context(), 200*time.Millisecond); {
			if s.Get(t.Context(), client.ObjectKey{Name: "lan"}, n) != nil || n.DeletionTimestamp != nil {
				n.Finalizers = nil
				if !apierrors.IsConflict(s.Update(t.Context(), n)) {
					return
				}
			}
		}
	})
	require.Contains(t, s.must(t, "delete lan"), "Deleted Network lan.")
	require.Empty(t, s.snapshot(t))
}
