// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func (s *site) testNetworksInFiles(t *testing.T) {
	const network = "{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {%s}, spec: {%s}}"
	const flux = ", labels: {kustomize.toolkit.fluxcd.io/name: a}"
	s.must(t, "create lan --dhcp")
	s.refuses(t, "create lan --dhcp --interface other", `); remove it with "kubectl ndev delete lan"`)
	s.refuses(t, "create lan --dhcp --multicast", `); change it with "kubectl ndev set lan"`)
	require.NotContains(t, s.must(t, "set lan --multicast"), "file")
	require.NotContains(t, s.must(t, "delete lan --dry-run"), "manages")
	s.apply(t, fmt.Sprintf(network, "name: lan"+flux, "deviceClass: {}"))
	s.refuses(t, "delete lan", "Flux manages the network lan")

	s.apply(t, fmt.Sprintf(network, "name: b", "namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: default}}"))
	_, field, warns := strings.Cut(s.must(t, "set b --namespaces red"), "lock all namespaces out. The file needs ")
	require.True(t, warns)
	want := s.network(t, "b")
	s.apply(t, fmt.Sprintf(network, "name: b"+flux, field))
	require.Equal(t, want, s.network(t, "b"), "the printed field must keep the change")
	s.refuses(t, "delete b", "Flux manages the network b")
}
