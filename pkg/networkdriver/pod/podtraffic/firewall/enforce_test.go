// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy/policytest"
)

// enforce does the work of the operator and the agents. Each policy has the form "namespace[ for networks]: spec". The
// default network is blue.
func (s *segment) enforce(policies ...string) {
	s.tb.Helper()
	parsed := map[string][]*netpolicy.Policy{}
	for i, text := range policies {
		head, spec, _ := strings.Cut(text, ":")
		namespace, names, _ := strings.Cut(head, " for ")
		p := netpolicy.Parse(policytest.Object(s.tb, namespace, fmt.Sprint("p", i), cmp.Or(names, "blue"), spec))
		parsed[namespace] = append(parsed[namespace], p)
	}
	attachments := netpolicy.Attachments{}
	networks := map[string]netpolicy.Network{}
	for network, listed := range s.attachments {
		attachments.Add(network, listed...)
	}
	for _, h := range s.pods() {
		pod := netpolicy.Pod{Labels: h.labels, Ports: h.ports}
		network := networks[h.network]
		network.Used = sets.New(h.table.Addresses...).Union(network.Used)
		network.Namespaces = append(network.Namespaces, netpolicy.Namespace{
			Name: h.namespace, Labels: s.namespaces[h.namespace],
			Pods: map[netip.Addr]netpolicy.Pod{h.table.Addresses[0]: pod, h.table.Addresses[1]: pod},
		})
		networks[h.network] = network
	}
	var installs errgroup.Group
	for _, h := range s.pods() {
		scope := netpolicy.NewScope(parsed[h.namespace], h.network, attachments)
		peers, err := scope.Peers(networks)
		require.NoError(s.tb, err)
		h.table.Rules, err = scope.Rules(netpolicy.Pod{Labels: h.labels, Ports: h.ports}, peers)
		require.NoError(s.tb, err)
		if h.port != "" {
			h.table.Index = h.portIndex(s.tb)
		}
		installs.Go(h.install)
	}
	require.NoError(s.tb, installs.Wait())
}

func (h *host) portIndex(tb testing.TB) int {
	var link *net.Interface
	(&host{netns: h.podNetNS}).enter(tb, func() (err error) { link, err = net.InterfaceByName(h.port); return err })
	return link.Index
}

func (h *host) install() error {
	_, err := recording.Install(h.podNetNS, h.table)
	if err != nil || h.port == "" || h.closed {
		return err
	}
	bridged := h.table
	bridged.Layer = Bridge
	if _, err = recording.Install(h.podNetNS, bridged); errors.Is(err, ErrNoBridgeConntrack) {
		h.closed = true
		bridged.Layer = ClosedBridge
		_, err = recording.Install(h.podNetNS, bridged)
	}
	return err
}
