// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOneSourceGatewayForEachFamily(t *testing.T) {
	check := func(second string) error {
		gateways := []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr(second)}
		return CNIConfig{SourceRouting: &SourceRouting{Gateways: gateways}}.check()
	}
	require.NoError(t, check("fd00::1"))
	require.ErrorContains(t, check("10.0.0.2"), "one IP family")
}
