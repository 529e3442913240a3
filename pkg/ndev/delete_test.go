// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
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
    {name: rest, filter: {deviceManagers: [sr-iov], pfNames: ["ens1f0#1-3"]}}]}`))
	s.awaitConfigs(t)
	s.refuses(t, createStorage, "in these pools: dpdk, rest; to use only one")
	require.Contains(t, s.must(t, createLAN), "eth0 works")
	s.must(t, "delete lan")
	require.Contains(t, s.refuses(t, createLAN+" --mtu 9000", "undone"), "failed: eth0 has the MTU 1500")
}

// applyEarlier applies what "create lan --macvlan eth0 --dhcp" has written in release 0.10.0.
func (s *site) applyEarlier(t *testing.T) {
	s.apply(t, clusterConfigOf("name: all-nodes", "", `{deviceManagerConfigs: {macvlan: {enabled: true,
  parents: [{ifName: eth0, links: 110}]}}, pools: [{name: macvlan-eth0, claims: NetworkOnly, podCapabilities: NetRaw,
  filter: {deviceManagers: [macvlan], parentIfNames: [eth0]}}]}`),
		`{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: lan, annotations: {
  networkdriver.cilium.io/ndev-created: lan,
  networkdriver.cilium.io/ndev-settings: --macvlan eth0 --dhcp --namespaces default}},
  spec: {pools: [macvlan-eth0], dhcp: {sendHostname: true},
  namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [default]}]}}}`,
		`{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: lan.networkdriver.cilium.io,
  annotations: {networkdriver.cilium.io/ndev-created: lan.networkdriver.cilium.io}}, spec: {}}`,
		`{apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, metadata: {name: lan, namespace: default,
  annotations: {networkdriver.cilium.io/ndev-created: default/lan}}, spec: {spec: {}}}`)
	s.awaitConfigs(t)
}

func (s *site) testEarlierRelease(t *testing.T) {
	s.applyEarlier(t)
	before := s.snapshot(t)
	s.refuses(t, createLAN, "exists, and names no device")
	require.Contains(t, s.must(t, "create b --macvlan eth0 --vlan 7"), "eth0 works")
	s.must(t, "delete b")
	require.Equal(t, before, s.snapshot(t))

	require.Contains(t, s.must(t, "set lan --namespaces red"), "Copy the template lan into each new namespace")
	out := s.must(t, "delete lan")
	require.Contains(t, out, "the DeviceClass lan.networkdriver.cilium.io and the claim templates named lan may stay")
	require.Contains(t, out, "The pool macvlan-eth0 stays in its config")
	require.Len(t, s.snapshot(t), len(before)-1, "only the network is deleted")
}

func (s *site) testInUse(t *testing.T) {
	s.must(t, createLAN+" -A --wait=false")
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

func (s *site) testFinalizer(t *testing.T) {
	s.must(t, createLAN+" --wait=false")
	const network = `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: lan%s}}`
	s.apply(t, fmt.Sprintf(network, ", finalizers: [example.com/backup]"))
	var removal sync.WaitGroup
	t.Cleanup(removal.Wait)
	removal.Go(func() {
		for n := (&v2alpha1.CiliumNetworkDriverNetwork{}); concurrency.Sleep(t.Context(), 200*time.Millisecond); {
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
